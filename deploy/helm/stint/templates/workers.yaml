{{- range include "stint.pools" . | fromJson }}
{{- $labels := include "stint.labels" (list $ (print "pool-" .name)) }}
{{- $config := include "stint.workerConfig" (list $ .) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $.Release.Name }}-pool-{{ .name }}
  namespace: {{ quote .namespace }}
  labels: {{ $labels }}
data:
  worker.toml: |
    {{- $config | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $.Release.Name }}-pool-{{ .name }}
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
      labels: {{ $labels }}
      annotations: {{ merge (dict "checksum/config" (sha256sum $config)) .podAnnotations | toJson }}
    spec:
      {{- include "stint.merge" (list (include "stint.workerPod" (list $ .)) .podSpec) | nindent 6 }}
{{- end }}
