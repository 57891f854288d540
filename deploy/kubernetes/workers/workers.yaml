apiVersion: apps/v1
kind: Deployment
metadata:
  name: stint-worker
  labels: { app.kubernetes.io/name: stint-worker }
spec:
  replicas: 2
  # A worker has no port to probe. One that is refused ends, and that stops an update.
  minReadySeconds: 10
  selector:
    matchLabels: { app.kubernetes.io/name: stint-worker }
  template:
    metadata:
      labels: { app.kubernetes.io/name: stint-worker }
    spec:
      # The API of Kubernetes is none of a job's business.
      automountServiceAccountToken: false
      # Variables that look like ours.
      enableServiceLinks: false
      # `drain_limit`, and time to report.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: worker
          image: stint
          imagePullPolicy: IfNotPresent
          args: [worker, run, --config, /etc/stint/config/worker.toml]
          env:
            - name: NODE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - name: STINT_WORKER__LABELS
              value: '{ pool = "pods", node = "$(NODE)" }'
          # For the worker and all its jobs together. Keep the two alike: only of such a pod (Guaranteed) the kernel
          # ends the jobs before the worker.
          resources:
            requests: { cpu: "1", memory: 2Gi }
            limits: { cpu: "1", memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: configuration, mountPath: /etc/stint/config, readOnly: true }
            - { name: join, mountPath: /etc/stint/join, readOnly: true }
            - { name: identity, mountPath: /var/lib/stint }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: configuration
          configMap: { name: stint-worker }
        - name: join
          secret: { secretName: stint-worker, defaultMode: 0440 }
        # It outlives the container but not the pod: each pod joins as a new worker.
        - name: identity
          emptyDir: {}
        - name: tmp
          emptyDir: {}
