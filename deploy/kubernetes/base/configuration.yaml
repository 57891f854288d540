# What the replicas are told alike. Which of them one is, its environment says; which cluster it is, and
# the hash of the first administrator's token, are in the secret `stint`.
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
    # Kubernetes ends all of a container when one job takes too much memory. So jobs run in pods of their own:
    # ../workers or ../nodes.
    enabled = false

    [log]
    format = "json"
