{{/* The configuration after `peers`. A change to this part restarts the replicas. */}}
{{- define "stint.replicaConfig" -}}
{{- $names := .Values.replicas.tlsNames }}
{{- range list (include "stint.service" .) (print (include "stint.name" .) "-replicas") }}
{{- $name := print . "." $.Release.Namespace }}
{{- $names = concat $names (list . $name (print $name ".svc") (print $name ".svc." $.Values.clusterDomain)) }}
{{- end -}}
secret_file = "/etc/stint/secrets/cluster.secret"
worker_secret_file = "/etc/stint/secrets/worker.secret"
admin_token_file = "/etc/stint/secrets/admin.token"
metrics_token_file = "/etc/stint/secrets/metrics.token"
recovery_key_file = "/etc/stint/secrets/recovery.key"
{{- if .Values.backup.restore }}
restore_from = "/var/backups/stint"
{{- end }}

[replica]
data_dir = "/var/lib/stint/data"
client_address = "[::]:7400"
peer_address = "[::]:7500"

[tls]
names = {{ toJson $names }}

[log]
format = "json"

[worker]
# Any other job could use up the replica's memory.
declared_actions = "backup"
{{ .Values.replicas.config }}
{{- end }}

{{- define "stint.replicaPod" -}}
{{ include "stint.replicaPlacement" . }}
containers:
  - name: stint
    {{- include "stint.replicaContainer" . | nindent 4 }}
    env:
      - { name: STINT_CONFIG, value: /etc/stint/config/stint.toml }
      {{- include "stint.items" .Values.replicas.env | nindent 6 }}
    envFrom: {{ toJson .Values.replicas.envFrom }}
    volumeMounts:
      - { name: config, mountPath: /etc/stint/config, readOnly: true }
      - { name: secrets, mountPath: /etc/stint/secrets, readOnly: true }
      - { name: data, mountPath: /var/lib/stint }
      - { name: backups, mountPath: /var/backups/stint }
      - { name: tmp, mountPath: /tmp }
      {{- include "stint.items" .Values.replicas.volumeMounts | nindent 6 }}
volumes:
  - { name: config, configMap: { name: {{ include "stint.name" . }} } }
  - { name: secrets, secret: { secretName: {{ include "stint.secret" . }}, defaultMode: 0440 } }
  - { name: tmp, emptyDir: {} }
  {{- with .Values.backup.existingClaim }}
  - { name: backups, persistentVolumeClaim: { claimName: {{ quote . }} } }
  {{- end }}
  {{- include "stint.items" .Values.replicas.volumes | nindent 2 }}
{{- end }}

{{/* The fields of the StatefulSet's spec, without its pods and volumes. */}}
{{- define "stint.replicaSet" -}}
serviceName: {{ include "stint.name" . }}-replicas
replicas: {{ int .Values.replicas.count }}
# Replicas need each other to become ready. Updates still replace them one at a time.
podManagementPolicy: Parallel
updateStrategy: { type: RollingUpdate }
minReadySeconds: 10
selector:
  matchLabels: {{ include "stint.labels" (list . "replica") }}
{{- end }}

{{/* The fields of a replica's pod, without its containers and volumes. */}}
{{- define "stint.replicaPlacement" -}}
{{- $labels := include "stint.labels" (list . "replica") -}}
{{ include "stint.pod" . }}
# `finish_limit` and `drain_limit`, plus time to transfer leadership and flush to disk.
terminationGracePeriodSeconds: 360
{{- if not .Values.replicas.shareNodes }}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: {{ $labels }} } }
{{- end }}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
    labelSelector: { matchLabels: {{ $labels }} }
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
    labelSelector: { matchLabels: {{ $labels }} }
{{- end }}

{{/* The fields of a replica's container, without its name, variables and mounts. */}}
{{- define "stint.replicaContainer" -}}
image: {{ include "stint.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
args: [serve]
ports:
  - { name: client, containerPort: 7400 }
  - { name: peer, containerPort: 7500 }
# The client port opens only when the replica is a member, so allow a day for its peers or a restore.
startupProbe:
  httpGet: { path: /healthz, port: client, scheme: HTTPS }
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 43200
# Checks only the process, so a replica that is waiting for its peers is not restarted.
livenessProbe:
  httpGet: { path: /healthz, port: client, scheme: HTTPS }
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
# Finds a faulty replica in about 2 s. Load does not make the leader unready, so the service keeps an endpoint.
readinessProbe:
  httpGet: { path: /readyz, port: client, scheme: HTTPS }
  periodSeconds: 1
  timeoutSeconds: 1
  failureThreshold: 1
# The service needs a moment to stop sending new connections here.
lifecycle: { preStop: { exec: { command: [sleep, "3"] } } }
resources: {{ toJson .Values.replicas.resources }}
securityContext: {{ include "stint.confined" true }}
{{- end }}
