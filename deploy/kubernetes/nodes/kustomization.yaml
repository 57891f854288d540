# A worker on each node, for schedules with `everywhere`. docs/install.md says how to make the secret `stint-worker`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - workers.yaml
# Its name changes with its content, so that a change replaces the pods.
configMapGenerator:
  - name: stint-node
    files: [worker.toml]
