{{- $labels := include "stint.labels" (list . "replica") }}
# A second node cannot be drained until the replica of the first is back.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "stint.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels: {{ $labels }}
