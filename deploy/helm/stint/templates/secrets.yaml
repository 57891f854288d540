{{- /*
`helm template` cannot look up the previous values. The secrets are immutable, so that applying its output again cannot
replace the key of the backups.
*/}}
{{- if not .Values.existingSecret }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace (include "stint.name" .)).data | default dict }}
{{- range list "cluster.secret" "worker.secret" "admin.token" "metrics.token" "recovery.key" }}
{{- $_ := set $data . (get $data . | default (randAlphaNum 48 | b64enc)) }}
{{- end }}
{{- $namespaces := dict }}
{{- range include "stint.pools" . | fromJson }}
{{- $_ := set $namespaces .namespace (pick $data "worker.secret") }}
{{- end }}
{{- range $namespace, $keys := set $namespaces .Release.Namespace $data }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "stint.name" $ }}
  namespace: {{ quote $namespace }}
  labels: {{ include "stint.labels" (list $ "secrets") }}
  {{- if eq $namespace $.Release.Namespace }}
  # The volumes outlive the release too.
  annotations: { helm.sh/resource-policy: keep }
  {{- end }}
immutable: true
data: {{ toJson $keys }}
{{- end }}
{{- end }}
