apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: stint
  labels: { app.kubernetes.io/name: stint }
spec:
  {{- include "stint.replicaSet" . | nindent 2 }}
  template:
    metadata:
      labels: { app.kubernetes.io/name: stint }
      annotations: { kubectl.kubernetes.io/default-container: stint }
    spec:
      {{- include "stint.replicaPlacement" . | nindent 6 }}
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
          securityContext: {{ include "stint.confined" true }}
          volumeMounts:
            - { name: setup, mountPath: /etc/stint/setup, readOnly: true }
            - { name: join, mountPath: /etc/stint/join, readOnly: true }
            - { name: data, mountPath: /var/lib/stint }
            - { name: tmp, mountPath: /tmp }
      containers:
        - name: stint
          {{- include "stint.replicaContainer" . | nindent 10 }}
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
