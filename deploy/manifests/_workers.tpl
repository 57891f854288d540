{{/* Workers that join with an invitation. Takes the root, and the kind, name and pool label of the workers. */}}
{{- define "manifests.workers" -}}
apiVersion: apps/v1
kind: {{ .kind }}
metadata:
  name: {{ .name }}
  labels: { app.kubernetes.io/name: {{ .name }} }
spec:
  {{- if eq .kind "Deployment" }}
  replicas: {{ .root.Values.poolDefaults.count }}
  {{- end }}
  minReadySeconds: 10
  selector:
    matchLabels: { app.kubernetes.io/name: {{ .name }} }
  template:
    metadata:
      labels: { app.kubernetes.io/name: {{ .name }} }
      annotations: { kubectl.kubernetes.io/default-container: worker }
    spec:
      {{- /* worker.toml leaves `finish_limit` at its default. */}}
      {{- include "stint.workerPodFields" (list .root (dict "finishLimitSeconds" 300)) | nindent 6 }}
      initContainers:
        # Only this container has the invitation, which can admit more workers.
        - name: join
          image: stint
          imagePullPolicy: IfNotPresent
          command: [tini, -g, --, sh, -ec]
          # This runs again when the node restarts. The worker then keeps its identity, even if the invitation is outdated.
          args:
            - |
              until stint worker join --config /etc/stint/config/worker.toml --invitation-file /etc/stint/join/invitation ||
                grep -qs '"joined"' /var/lib/stint/worker/identity.json; do sleep 2; done
          resources:
            requests: { cpu: 250m, memory: 128Mi }
            limits: { cpu: 250m, memory: 128Mi }
          securityContext: {{ include "stint.confined" true }}
          volumeMounts:
            - { name: configuration, mountPath: /etc/stint/config, readOnly: true }
            - { name: join, mountPath: /etc/stint/join, readOnly: true }
            - { name: identity, mountPath: /var/lib/stint }
      containers:
        - name: worker
          image: stint
          imagePullPolicy: IfNotPresent
          args: [worker, run, --config, /etc/stint/config/worker.toml]
          env:
            - name: NODE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - name: STINT_WORKER__LABELS
              value: '{ pool = "{{ .pool }}", node = "$(NODE)" }'
          {{- include "stint.workerProbes" . | nindent 10 }}
          # Shared by the worker and its jobs. Keep requests equal to limits: only in a Guaranteed pod does the
          # OOM killer choose jobs before the worker.
          resources:
            requests: { cpu: "1", memory: 2Gi }
            limits: { cpu: "1", memory: 2Gi }
          securityContext: {{ include "stint.confined" true }}
          volumeMounts:
            - { name: configuration, mountPath: /etc/stint/config, readOnly: true }
            - { name: identity, mountPath: /var/lib/stint }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: configuration
          configMap: { name: {{ .name }} }
        - name: join
          secret: { secretName: stint-worker, defaultMode: 0440 }
        # The identity outlives the container but not the pod, so each pod joins as a new worker.
        - name: identity
          emptyDir: {}
        - name: tmp
          emptyDir: {}
{{- end }}
