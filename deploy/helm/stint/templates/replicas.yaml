{{- $name := include "stint.name" . }}
{{- $labels := include "stint.labels" (list . "replica") }}
{{- $count := int .Values.replicas.count }}
{{- $config := include "stint.replicaConfig" . }}
{{- $current := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int }}
{{- if le (mul $count 2) $current }}
{{- fail (printf "replicas.count: %d is no majority of the current %d replicas, so the cluster would stop; keep more than half in each step" $count $current) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
data:
  stint.toml: |
    [cluster]
    peers = [
      {{- range until $count }}
      "{{ $name }}-{{ . }}.{{ $name }}-replicas.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}",
      {{- end }}
    ]
    {{- $config | nindent 4 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
spec:
  {{- include "stint.replicaSet" . | nindent 2 }}
  template:
    metadata:
      labels: {{ include "stint.strings" (list .Values.replicas.podLabels $labels) }}
      # The checksum omits `peers`, which replicas reload. A restart while the cluster shrinks would cost its majority.
      annotations: {{ include "stint.strings" (list .Values.replicas.podAnnotations (dict "checksum/config" (sha256sum $config))) }}
    spec:
      {{- include "stint.merge" (list (include "stint.replicaPod" .) .Values.replicas.podSpec) | nindent 6 }}
  volumeClaimTemplates:
    {{- range $volume, $values := dict "data" .Values.replicas "backups" .Values.backup }}
    {{- if not $values.existingClaim }}
    - metadata: { name: {{ $volume }} }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $values.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ $values.storage }} }
    {{- end }}
    {{- end }}
