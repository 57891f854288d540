# Bootstraps a NEW cluster: `base` plus a step that initializes the data directories. Apply `base` as soon as
# the replicas are ready, because from then on a replica that has lost its data must not start.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../base
patches:
  - path: prepare.yaml
