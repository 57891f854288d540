# Adapts the manifests to one node: the replicas share its two CPUs and have volumes on its disk.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../../deploy/kubernetes/replicas
patches:
  - target: { kind: StatefulSet }
    patch: |
      - { op: remove, path: /spec/template/spec/affinity }
      - { op: replace, path: /spec/template/spec/containers/0/resources/requests/cpu, value: 100m }
      - { op: replace, path: /spec/minReadySeconds, value: 2 }
