apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: stint
spec:
  template:
    spec:
      initContainers:
        - name: prepare
          image: stint
          imagePullPolicy: IfNotPresent
          # A pod may restart during the bootstrap.
          command: [sh, -c, "test -e /var/lib/stint/data/format.toml || exec stint init"]
          env:
            - name: NUMBER
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" }
            - { name: STINT_REPLICA__ID, value: "00000000001$(NUMBER)" }
            # `stint init` opens no ports, so it needs no certificates.
            - { name: STINT_REPLICA__INSECURE_PLAIN_TEXT, value: "true" }
            - name: STINT_CLUSTER__ID
              valueFrom: { secretKeyRef: { name: stint, key: cluster-id } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: configuration, mountPath: /etc/stint, readOnly: true }
            - { name: data, mountPath: /var/lib/stint }
