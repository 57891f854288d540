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

{{- define "stint.applyPod" -}}
{{ include "stint.pod" . }}
restartPolicy: Never
containers:
  - name: apply
    image: {{ include "stint.image" . | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    command: [tini, -g, --, sh, -ec]
    args:
      - |
        token=/etc/stint/secrets/admin.token
        until stint login {{ include "stint.host" . }}:7400 --name cluster --secret-file $token --token-file $token; do
          sleep 2
        done
        for file in /etc/stint/jobs/*.toml; do stint apply --yes --prune --timeout 2m "$file"; done
    env:
      - { name: XDG_CONFIG_HOME, value: /tmp }
    terminationMessagePolicy: FallbackToLogsOnError
    resources:
      requests: { cpu: 50m, memory: 64Mi }
      limits: { cpu: 500m, memory: 256Mi }
    securityContext: {{ include "stint.confined" true }}
    volumeMounts:
      - { name: jobs, mountPath: /etc/stint/jobs, readOnly: true }
      - { name: token, mountPath: /etc/stint/secrets, readOnly: true }
      - { name: tmp, mountPath: /tmp }
volumes:
  - { name: jobs, configMap: { name: {{ .Release.Name }}-jobs } }
  - name: token
    secret:
      secretName: {{ include "stint.secret" . }}
      defaultMode: 0440
      items: [{ key: admin.token, path: admin.token }]
  - { name: tmp, emptyDir: {} }
{{- end }}

{{- $labels := include "stint.labels" (list . "apply") }}
{{- $files := dict "backup.toml" (include "stint.backupFile" .) }}
{{- with .Values.jobs }}{{ $_ := set $files "jobs.toml" . }}{{ end }}
{{- $fields := pick .Values.replicas.podSpec "nodeSelector" "tolerations" "securityContext" }}
{{- $pod := include "stint.merge" (list (include "stint.applyPod" .) $fields) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-jobs
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
data:
  {{- toYaml $files | nindent 2 }}
---
# As a hook, this fails the release if the cluster refuses a file. `kubectl apply` runs it because its name changes.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-apply-{{ print (toJson $files) $pod | sha256sum | trunc 8 }}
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
    metadata:
      labels: {{ $labels }}
    spec:
      {{- $pod | nindent 6 }}
