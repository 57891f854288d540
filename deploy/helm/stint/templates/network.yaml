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
---
# Only replicas can reach the peer port. The client port is open to all.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "stint.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $replicas }}
spec:
  podSelector:
    matchLabels: {{ $replicas }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: client }]
    - ports: [{ port: peer }]
      from:
        - podSelector:
            matchLabels: {{ $replicas }}
