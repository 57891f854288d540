{{- $replicas := include "stint.labels" (list . "replica") }}
# The service for clients. It routes to ready replicas.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "stint.service" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ include "stint.labels" (list . "gateway") }}
spec:
  selector: {{ $replicas }}
  ports:
    - { name: client, port: 7400, targetPort: client }
---
# Gives each replica a DNS name even when it is not ready, because replicas must connect to become ready.
# The service's own name resolves to all replicas, for gRPC clients that do their own load balancing.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "stint.name" . }}-replicas
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $replicas }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ $replicas }}
  ports:
    - { name: client, port: 7400, targetPort: client }
    - { name: peer, port: 7500, targetPort: peer }
