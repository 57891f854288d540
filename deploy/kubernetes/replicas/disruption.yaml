# Three replicas tolerate one outage, so a second node cannot be drained until the first is back.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: stint
  labels: { app.kubernetes.io/name: stint }
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels: { app.kubernetes.io/name: stint }
