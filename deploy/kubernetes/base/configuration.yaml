# The configuration shared by all replicas. The replica id comes from the pod's environment. The cluster id
# and the hash of the first administrator's token come from the secret `stint`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: stint
  labels: { app.kubernetes.io/name: stint }
data:
  stint.toml: |
    [replica]
    data_dir = "/var/lib/stint/data"
    client_address = "0.0.0.0:7400"
    peer_address = "0.0.0.0:7500"

    [tls]

    [[cluster.members]]
    id = "000000000010"
    client_address = "stint-0.stint-replicas:7400"
    peer_address = "stint-0.stint-replicas:7500"

    [[cluster.members]]
    id = "000000000011"
    client_address = "stint-1.stint-replicas:7400"
    peer_address = "stint-1.stint-replicas:7500"

    [[cluster.members]]
    id = "000000000012"
    client_address = "stint-2.stint-replicas:7400"
    peer_address = "stint-2.stint-replicas:7500"

    [worker]
    # Kubernetes kills the whole container if one job uses too much memory, so jobs run in separate pods.
    # See ../workers or ../nodes.
    enabled = false

    [log]
    format = "json"
