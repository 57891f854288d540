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
    spec:
      automountServiceAccountToken: false
      # Service links would add STINT_* variables that look like configuration.
      enableServiceLinks: false
      # `drain_limit`, plus time to transfer leadership and flush to disk.
      terminationGracePeriodSeconds: 60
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
      containers:
        - name: stint
          image: stint
          imagePullPolicy: IfNotPresent
          args: [serve]
          env:
            # The pod's index is the last digit of the replica id. This label requires Kubernetes 1.28.
            - name: NUMBER
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" }
            - { name: STINT_REPLICA__ID, value: "00000000001$(NUMBER)" }
            - { name: STINT_TLS__CLIENT_CERTIFICATE, value: "/etc/stint/tls/client.pem" }
            - { name: STINT_TLS__CLIENT_KEY, value: "/etc/stint/tls/client.key" }
            - { name: STINT_TLS__PEER_CERTIFICATE, value: "/etc/stint/tls/peer-$(NUMBER).pem" }
            - { name: STINT_TLS__PEER_KEY, value: "/etc/stint/tls/peer-$(NUMBER).key" }
            - { name: STINT_TLS__PEER_CA, value: "/etc/stint/tls/peer-ca.pem" }
            - name: STINT_CLUSTER__ID
              valueFrom: { secretKeyRef: { name: stint, key: cluster-id } }
            - name: STINT_CLUSTER__ADMIN_TOKEN_HASH
              valueFrom: { secretKeyRef: { name: stint, key: admin-token-hash } }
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
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: configuration, mountPath: /etc/stint, readOnly: true }
            - { name: certificates, mountPath: /etc/stint/tls, readOnly: true }
            - { name: data, mountPath: /var/lib/stint }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: configuration
          configMap: { name: stint }
        - name: certificates
          secret: { secretName: stint-certificates, defaultMode: 0440 }
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    # The replica's Raft log and votes. The volume outlives the pod and the StatefulSet. A replica that loses
    # it must not rejoin with the same id.
    - metadata:
        name: data
        labels: { app.kubernetes.io/name: stint }
      spec:
        accessModes: [ReadWriteOncePod]
        resources:
          requests: { storage: 20Gi }
