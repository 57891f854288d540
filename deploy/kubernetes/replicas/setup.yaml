# The init container's script, which gives a pod with an empty volume a replica. The first pod creates the cluster.
# The others join with their invitations, as soon as those are in the secret `stint-join`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: stint-setup
  labels: { app.kubernetes.io/name: stint }
data:
  setup.sh: |
    set -eu
    cd /var/lib/stint
    number=$((${POD##*-} + 1))
    invitation=/etc/stint/join/replica-$number
    set -- --advertise "$POD.stint-replicas" --data-dir /var/lib/stint/data
    # Both commands continue where they failed, for example because the pod's name did not resolve yet.
    until [ -e "$STINT_CONFIG" ]; do
      if [ -e data/format.toml ] && [ ! -e "$STINT_CONFIG.setup" ]; then
        echo 'this volume has a replica but no stint.toml; keep using the manifests that created it' >&2
        exit 2
      # Once the secret exists there is a cluster, so a first pod that has lost its volume must not create another.
      elif [ "$number" = 1 ] && [ ! -e /etc/stint/join/ca.pem ]; then
        stint cluster create "$@" --workers 0 --expires-in 24h --invitations-dir invitations || sleep 5
      elif [ -e "$invitation" ]; then
        stint cluster join "$@" --invitation-file "$invitation" || sleep 5
      else
        echo "waiting for the key replica-$number in the secret stint-join"
        sleep 5
      fi
    done
