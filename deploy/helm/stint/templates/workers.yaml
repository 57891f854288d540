{{- range include "stint.pools" . | fromJson }}
{{- $labels := include "stint.labels" (list $ (print "pool-" .name)) }}
{{- $config := include "stint.workerConfig" (list $ .) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "stint.name" $ }}-pool-{{ .name }}
  namespace: {{ quote .namespace }}
  labels: {{ $labels }}
data:
  worker.toml: |
    {{- $config | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "stint.name" $ }}-pool-{{ .name }}
  namespace: {{ quote .namespace }}
  labels: {{ $labels }}
spec:
  {{- if not .autoscaled }}
  replicas: {{ int .count }}
  {{- end }}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ include "stint.strings" (list .podLabels $labels) }}
      annotations: {{ include "stint.strings" (list .podAnnotations (dict "checksum/config" (sha256sum $config))) }}
    spec:
      {{- include "stint.merge" (list (include "stint.workerPod" (list $ .)) .podSpec) | nindent 6 }}
{{- end }}
