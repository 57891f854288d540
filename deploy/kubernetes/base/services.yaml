# For clients: those replicas that can serve them.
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
# For replicas: each by its name, ready or not, since they are ready only once they have found each other.
# Also for gRPC clients that balance and check health by themselves: its own name has the addresses of all.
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
