# The service for clients. It routes to ready replicas.
apiVersion: v1
kind: Service
metadata:
  name: stint
  labels: { app.kubernetes.io/name: stint }
spec:
  selector: { app.kubernetes.io/name: stint }
  ports:
    - name: client
      port: 7400
      targetPort: client
---
# Gives each replica a DNS name even when it is not ready, because replicas must connect to become ready.
# The service's own name resolves to all replicas, for gRPC clients that do their own load balancing.
apiVersion: v1
kind: Service
metadata:
  name: stint-replicas
  labels: { app.kubernetes.io/name: stint }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: stint }
  ports:
    - name: client
      port: 7400
      targetPort: client
    - name: peer
      port: 7500
      targetPort: peer
