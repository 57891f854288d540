{{ include "manifests.workers" (dict "root" . "kind" "DaemonSet" "name" "stint-node" "pool" "nodes") }}
