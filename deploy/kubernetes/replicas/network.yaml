# Only replicas can reach the peer port. The client port is open to all.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: stint
  labels: { app.kubernetes.io/name: stint }
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: stint }
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: client }]
    - ports: [{ port: peer }]
      from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: stint }
