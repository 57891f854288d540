apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: stint
  labels: { app.kubernetes.io/name: stint }
spec:
  serviceName: stint-replicas
  replicas: 3
  # They need each other to become ready, so none waits for another to start; an update takes one after
  # the other all the same, each when the one before is ready again.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  # How long a replica that is ready has to stay so before the next one is updated.
  minReadySeconds: 10
  selector:
    matchLabels: { app.kubernetes.io/name: stint }
  template:
    metadata:
      labels: { app.kubernetes.io/name: stint }
    spec:
      automountServiceAccountToken: false
      # Variables that look like ours.
      enableServiceLinks: false
      # `drain_limit`, and time to hand over and to write.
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
          # Two replicas on one node would be lost with it, and with them the majority.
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
            # The number of the pod is the last digit of the replica's id. Kubernetes has this label
            # since 1.28.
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
          # It lives. A replica that waits for the others does, too: only the process counts here.
          livenessProbe:
            httpGet: { path: /healthz, port: client, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A replica that has been away for long has much to read before it listens.
          startupProbe:
            httpGet: { path: /healthz, port: client, scheme: HTTPS }
            periodSeconds: 5
            failureThreshold: 60
          # It can prove that it is current.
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
    # What a replica has promised to the others. It outlives the pod and the set: a replica that has lost
    # it must not come back under its id.
    - metadata:
        name: data
        labels: { app.kubernetes.io/name: stint }
      spec:
        accessModes: [ReadWriteOncePod]
        resources:
          requests: { storage: 20Gi }
