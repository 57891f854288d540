{{- define "stint.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "stint.secret" -}}
{{ .Values.existingSecret | default .Release.Name }}
{{- end }}

{{/* The host name for clients in any namespace. */}}
{{- define "stint.host" -}}
{{ .Release.Name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Takes the root and a component. They have no version, because a selector cannot change. */}}
{{- define "stint.labels" -}}
{{ dict "app.kubernetes.io/name" "stint" "app.kubernetes.io/instance" (first .).Release.Name "app.kubernetes.io/component" (last .) | toJson }}
{{- end }}

{{/* The fields of every pod. */}}
{{- define "stint.pod" -}}
automountServiceAccountToken: false
# Service links would add STINT_* variables that look like configuration.
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- end }}

{{/* A container's security context. Takes whether its root file system is read-only. */}}
{{- define "stint.confined" -}}
{ allowPrivilegeEscalation: false, readOnlyRootFilesystem: {{ . }}, capabilities: { drop: [ALL] } }
{{- end }}

{{/* Takes a pod's spec as text, and the user's fields. */}}
{{- define "stint.merge" -}}
{{ mergeOverwrite (fromYaml (first .)) (last .) | toYaml }}
{{- end }}

{{/* Takes a list, and continues a YAML list with it. */}}
{{- define "stint.items" -}}
{{ with . }}{{ toYaml . }}{{ end }}
{{- end }}

{{/* The pools with their defaults, as JSON. */}}
{{- define "stint.pools" -}}
{{- $all := dict }}
{{- range $name, $own := .Values.pools }}
{{- $pool := mergeOverwrite (deepCopy $.Values.poolDefaults) ($own | default dict) }}
{{- $_ := set $pool "namespace" ($pool.namespace | default $.Release.Namespace) }}
{{- $_ = set $all $name (set $pool "name" $name) }}
{{- end }}
{{- toJson $all }}
{{- end }}
