apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: stint
  labels: { app.kubernetes.io/name: stint }
spec:
  serviceName: stint-replicas
  replicas: 3
  # Replicas need each other to become ready, so they start in parallel. Updates still replace them one at
  # a time, and wait for each to be ready.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  # How long a replica must stay ready before the next one is updated.
  minReadySeconds: 10
  selector:
    matchLabels: { app.kubernetes.io/name: stint }
  template:
    metadata:
      labels: { app.kubernetes.io/name: stint }
      annotations: { kubectl.kubernetes.io/default-container: stint }
    spec:
      automountServiceAccountToken: false
      # Service links would add STINT_* variables that look like configuration.
      enableServiceLinks: false
      # `finish_limit` and `drain_limit`, plus time to transfer leadership and flush to disk.
      terminationGracePeriodSeconds: 360
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          # With two replicas on one node, losing that node would lose the quorum.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: stint }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: stint }
      initContainers:
        - name: setup
          image: stint
          imagePullPolicy: IfNotPresent
          command: [sh, /etc/stint/setup/setup.sh]
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: STINT_CONFIG, value: "/var/lib/stint/stint.toml" }
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            limits: { cpu: "1", memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: setup, mountPath: /etc/stint/setup, readOnly: true }
            - { name: join, mountPath: /etc/stint/join, readOnly: true }
            - { name: data, mountPath: /var/lib/stint }
            - { name: tmp, mountPath: /tmp }
      containers:
        - name: stint
          image: stint
          imagePullPolicy: IfNotPresent
          args: [serve]
          env:
            # The configuration file is generated on the pod's volume. Variables such as these override its keys.
            - { name: STINT_CONFIG, value: "/var/lib/stint/stint.toml" }
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: CLUSTER_DOMAIN, value: "cluster.local" }
            # Names for the certificate, in addition to `stint` and the pod's own: the same from other namespaces.
            - name: STINT_TLS__NAMES
              value: >-
                ['stint.$(NAMESPACE)', 'stint.$(NAMESPACE).svc', 'stint.$(NAMESPACE).svc.$(CLUSTER_DOMAIN)',
                'stint-replicas', 'stint-replicas.$(NAMESPACE)', 'stint-replicas.$(NAMESPACE).svc',
                'stint-replicas.$(NAMESPACE).svc.$(CLUSTER_DOMAIN)',
                '$(POD).stint-replicas.$(NAMESPACE)', '$(POD).stint-replicas.$(NAMESPACE).svc',
                '$(POD).stint-replicas.$(NAMESPACE).svc.$(CLUSTER_DOMAIN)']
            # Kubernetes kills the whole container if one job uses too much memory, so jobs run in separate pods.
            # See ../workers or ../nodes.
            - { name: STINT_WORKER__ENABLED, value: "false" }
            - { name: STINT_LOG__FORMAT, value: "json" }
          ports:
            - { name: client, containerPort: 7400 }
            - { name: peer, containerPort: 7500 }
          # Checks only the process, so a replica that is waiting for its peers is not restarted.
          livenessProbe:
            httpGet: { path: /healthz, port: client, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # After a long outage, a replica may have a lot to read before it listens.
          startupProbe:
            httpGet: { path: /healthz, port: client, scheme: HTTPS }
            periodSeconds: 5
            failureThreshold: 60
          # A replica is ready if it can confirm that its state is up to date.
          readinessProbe:
            httpGet: { path: /readyz, port: client, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 2
          resources:
            requests: { cpu: 500m, memory: 512Mi }
            limits: { cpu: "4", memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/stint }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: setup
          configMap: { name: stint-setup }
        - name: join
          secret: { secretName: stint-join, optional: true, defaultMode: 0440 }
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    # The replica's Raft log and votes, and the authority's keys. The volume outlives the pod and the
    # StatefulSet. A pod that loses it needs a new invitation.
    - metadata:
        name: data
        labels: { app.kubernetes.io/name: stint }
      spec:
        accessModes: [ReadWriteOncePod]
        resources:
          requests: { storage: 20Gi }
