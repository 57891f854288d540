{{ include "manifests.workers" (dict "root" . "kind" "Deployment" "name" "stint-worker" "pool" "pods") }}
