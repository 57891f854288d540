{{/* These replace the chart's templates of the same names. */}}

{{/* Kubernetes does not let an update change a selector, so these labels must stay as they are. */}}
{{- define "stint.labels" -}}
{ app.kubernetes.io/name: stint }
{{- end }}

{{/* A kustomization sets the registry and the tag. */}}
{{- define "stint.image" -}}
stint
{{- end }}
