{{- $labels := include "stint.labels" (list . "admin") }}
# Never runs by itself. `kubectl create job --from` makes a pod from it that is logged in for four hours. That pod is
# not part of the release, so a drill in it continues through an upgrade.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "stint.name" . | trunc 46 | trimSuffix "-" }}-admin
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
spec:
  suspend: true
  schedule: "@yearly"
  jobTemplate:
    spec:
      backoffLimit: 0
      ttlSecondsAfterFinished: 300
      template:
        metadata:
          labels: {{ include "stint.strings" (list .Values.replicas.podLabels $labels) }}
          annotations: {{ include "stint.strings" (list .Values.replicas.podAnnotations) }}
        spec:
          {{- include "stint.adminPod" (list . "admin" "sleep 4h") | nindent 10 }}
