{{/* These templates take the root and a pool. */}}

{{- define "stint.workerConfig" -}}
{{- $pool := last . -}}
[machine]
data_dir = "/stint/data"
addresses = ["{{ include "stint.host" (first .) }}:7400"]
ephemeral = true
health_address = "[::]:7400"

[log]
format = "json"

[worker]
declared_actions = true
finish_limit = "{{ int $pool.finishLimitSeconds }}s"
runs_max = {{ int $pool.runsMax }}
{{- range $label, $value := include "stint.strings" (list $pool.labels (dict "pool" $pool.name)) | fromJson }}
labels.{{ toJson $label }} = {{ toJson $value }}
{{- end }}
{{- with $pool.passEnvironment }}
pass_environment = {{ toJson . }}
{{- end }}
{{ $pool.config }}
{{- end }}

{{- define "stint.workerPod" -}}
{{- $root := first . }}
{{- $pool := last . }}
{{- $bin := empty $pool.image | ternary "/usr/local/bin" "/stint/bin" }}
{{- $resources := dict "requests" $pool.resources "limits" $pool.resources | toJson -}}
{{ include "stint.workerPodFields" . }}
initContainers:
  # Only this container has the worker secret, and can write the programs.
  - name: join
    image: {{ include "stint.image" $root | quote }}
    imagePullPolicy: {{ $root.Values.image.pullPolicy }}
    command: [tini, -g, --, sh, -ec]
    args:
      - |
        {{- if $pool.image }}
        cd /usr/local/bin
        cp stint stint-guardian tini /stint/bin
        [ ! -d ../lib/stint ] || cp ../lib/stint/* /stint/bin
        {{- end }}
        until stint worker join --config /tmp/join.toml --secret-file /etc/stint/secrets/worker.secret \
          --data-dir /stint/data --set machine.ephemeral=true \
          --set 'machine.addresses=["{{ include "stint.host" $root }}:7400"]'; do sleep 2; done
    resources: {{ $resources }}
    securityContext: {{ include "stint.confined" true }}
    volumeMounts:
      - { name: stint-secret, mountPath: /etc/stint/secrets, readOnly: true }
      - { name: stint, mountPath: /stint }
      - { name: stint-bin, mountPath: /stint/bin }
      - { name: stint-join, mountPath: /tmp }
containers:
  - name: worker
    image: {{ $pool.image | default (include "stint.image" $root) | quote }}
    imagePullPolicy: {{ $root.Values.image.pullPolicy }}
    command: [{{ $bin }}/tini, -s, --, {{ $bin }}/stint, worker, run]
    args: [--config, /etc/stint/config/worker.toml, --set, worker.labels.node=$(NODE)]
    env:
      - name: NODE
        valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
      {{- if and $pool.image (list $pool.passEnvironment $pool.env | toJson | regexMatch `"(LD_PRELOAD|(LD_)?\*)"` | not) }}
      # The image's value is meant for its own programs, and can stop the worker from starting.
      - { name: LD_PRELOAD, value: "" }
      {{- end }}
      {{- include "stint.items" $pool.env | nindent 6 }}
    envFrom: {{ toJson $pool.envFrom }}
    {{- include "stint.workerProbes" . | nindent 4 }}
    resources: {{ $resources }}
    securityContext: {{ include "stint.confined" $pool.readOnlyRootFilesystem }}
    volumeMounts:
      - { name: stint-config, mountPath: /etc/stint/config, readOnly: true }
      - { name: stint, mountPath: /stint }
      - { name: stint-bin, mountPath: /stint/bin, readOnly: true }
      {{- if $pool.image }}
      # The programs load their libraries from here, so the image needs none.
      - { name: stint-bin, mountPath: /usr/local/lib/stint, readOnly: true }
      {{- end }}
      - { name: stint-tmp, mountPath: /tmp }
      {{- include "stint.items" $pool.volumeMounts | nindent 6 }}
volumes:
  - { name: stint-config, configMap: { name: {{ include "stint.name" $root }}-pool-{{ $pool.name }} } }
  - name: stint-secret
    secret:
      secretName: {{ include "stint.secret" $root }}
      defaultMode: 0440
      items: [{ key: worker.secret, path: worker.secret }]
  - { name: stint, emptyDir: {} }
  - { name: stint-bin, emptyDir: {} }
  - { name: stint-join, emptyDir: {} }
  - { name: stint-tmp, emptyDir: {} }
  {{- include "stint.items" $pool.volumes | nindent 2 }}
{{- end }}

{{- define "stint.workerPodFields" -}}
{{ include "stint.pod" (first .) }}
# `finish_limit` and `drain_limit`, plus time to report results.
terminationGracePeriodSeconds: {{ add (int (last .).finishLimitSeconds) 60 }}
{{- end }}

{{- define "stint.workerProbes" -}}
ports:
  - { name: health, containerPort: 7400 }
livenessProbe:
  httpGet: { path: /healthz, port: health }
  timeoutSeconds: 5
  failureThreshold: 6
# A worker is ready once it has joined and holds a lease.
readinessProbe:
  httpGet: { path: /readyz, port: health }
  periodSeconds: 2
  timeoutSeconds: 5
{{- end }}
