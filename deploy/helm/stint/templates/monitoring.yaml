{{- if .Values.monitoring.enabled }}
{{- $labels := include "stint.strings" (list (include "stint.labels" (list . "monitoring")) .Values.monitoring.labels) }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "stint.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
spec:
  selector:
    matchLabels: {{ include "stint.labels" (list . "replica") }}
  endpoints:
    - port: client
      scheme: https
      authorization:
        credentials: { name: {{ include "stint.secret" . }}, key: metrics.token }
      tlsConfig:
        {{- with .Values.monitoring.caConfigMap }}
        ca: { configMap: { name: {{ quote . }}, key: ca.pem } }
        serverName: {{ include "stint.host" $ }}
        {{- else }}
        insecureSkipVerify: true
        {{- end }}
      relabelings:
        - { action: replace, targetLabel: job, replacement: {{ quote .Values.monitoring.job }} }
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "stint.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
spec:
  {{- .Files.Get "alerts.yml" | replace `job="stint"` (printf "job=%q" .Values.monitoring.job) | nindent 2 }}
{{- end }}
