{{- define "stint.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* The name of the objects. A StatefulSet's may have 52 characters. */}}
{{- define "stint.name" -}}
{{ .Values.fullnameOverride | default .Release.Name | trunc 52 | trimSuffix "-" }}
{{- end }}

{{/* A subchart leaves the release's name to its parent's Service, unless it already has that. */}}
{{- define "stint.service" -}}
{{- $name := include "stint.name" . }}
{{- $owner := lookup "v1" "Service" .Release.Namespace $name | dig "metadata" "labels" "app.kubernetes.io/name" "" }}
{{- or .Chart.IsRoot .Values.fullnameOverride (eq $owner "stint") | empty | ternary (print $name "-stint") $name }}
{{- end }}

{{/* Takes a list of maps, and merges them. YAML reads a value such as 12 as a number, but it must be a string. */}}
{{- define "stint.strings" -}}
{{- $all := dict }}
{{- range . }}{{ range $key, $value := kindIs "string" . | ternary (toString . | fromJson) . }}
{{- $_ := set $all $key (kindIs "string" $value | ternary $value (toJson $value)) }}
{{- end }}{{ end }}
{{- toJson $all }}
{{- end }}

{{- define "stint.secret" -}}
{{ .Values.existingSecret | default (include "stint.name" .) }}
{{- end }}

{{/* The host name for clients in any namespace. */}}
{{- define "stint.host" -}}
{{ include "stint.service" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Takes the root and a component. They have no version, because a selector cannot change. */}}
{{- define "stint.labels" -}}
{{ dict "app.kubernetes.io/name" "stint" "app.kubernetes.io/instance" (first .).Release.Name "app.kubernetes.io/component" (last .) | toJson }}
{{- end }}

{{/* The fields of every pod. */}}
{{- define "stint.pod" -}}
# Neither stint nor its jobs need the Kubernetes API.
automountServiceAccountToken: false
# Service links would add STINT_* variables that look like configuration.
enableServiceLinks: false
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
securityContext:
  runAsNonRoot: true
  {{- /* OpenShift assigns the ids. */}}
  {{- if not (.Capabilities.APIVersions.Has "security.openshift.io/v1") }}
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  {{- end }}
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
