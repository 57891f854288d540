{{- define "stint.backupFile" -}}
set = "helm-backup"
{{- with .Values.backup }}
{{- if .schedule }}

[cluster.backup]
schedule = {{ toJson .schedule }}
directory = "/var/backups/stint"
keep = {{ int .keep }}
{{ .config }}
{{- end }}
{{- end }}
{{- end }}

{{- $labels := include "stint.labels" (list . "apply") }}
{{- $files := dict "backup.toml" (include "stint.backupFile" .) }}
{{- with .Values.jobs }}{{ $_ := set $files "jobs.toml" . }}{{ end }}
{{- $script := `for file in /etc/stint/jobs/*.toml; do stint apply --yes --prune --timeout 2m "$file"; done` }}
{{- $pod := include "stint.adminPod" (list . "apply" $script) }}
{{- $metadata := dict "labels" (include "stint.strings" (list .Values.replicas.podLabels $labels) | fromJson) "annotations" (include "stint.strings" (list .Values.replicas.podAnnotations) | fromJson) | toJson }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "stint.name" . }}-jobs
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
data:
  {{- toYaml $files | nindent 2 }}
---
# As a hook, this fails the release if the cluster refuses a file. `kubectl apply` runs it because its name changes.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "stint.name" . | trunc 48 | trimSuffix "-" }}-apply-{{ print (toJson $files) $pod $metadata | sha256sum | trunc 8 }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 2
  ttlSecondsAfterFinished: 300
  template:
    metadata: {{ $metadata }}
    spec:
      {{- $pod | nindent 6 }}
