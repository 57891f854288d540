{{- $replicas := include "stint.labels" (list . "replica") }}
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
