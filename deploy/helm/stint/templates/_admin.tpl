{{/* The spec of a pod that logs in as the administrator. Takes the root, the container's name and its script. */}}
{{- define "stint.adminPod" -}}
{{- $fields := pick (first .).Values.replicas.podSpec "nodeSelector" "tolerations" "securityContext" }}
{{- include "stint.merge" (list (include "stint.adminPodDefaults" .) $fields) }}
{{- end }}

{{- define "stint.adminPodDefaults" -}}
{{- $name := index . 1 }}
{{- $script := last . }}
{{- with first . -}}
{{ include "stint.pod" . }}
restartPolicy: Never
containers:
  - name: {{ $name }}
    image: {{ include "stint.image" . | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    command: [tini, -g, --, sh, -ec]
    args:
      - |
        token=/etc/stint/secrets/admin.token
        until stint login {{ include "stint.host" . }}:7400 --name cluster --secret-file $token --token-file $token; do
          sleep 2
        done
        touch /tmp/logged-in
        {{ $script }}
    env:
      - { name: XDG_CONFIG_HOME, value: /tmp }
    readinessProbe: { exec: { command: [test, -e, /tmp/logged-in] }, periodSeconds: 2, timeoutSeconds: 5 }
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
  - { name: jobs, configMap: { name: {{ include "stint.name" . }}-jobs } }
  - name: token
    secret:
      secretName: {{ include "stint.secret" . }}
      defaultMode: 0440
      items: [{ key: admin.token, path: admin.token }]
  - { name: tmp, emptyDir: {} }
{{- end }}
{{- end }}
