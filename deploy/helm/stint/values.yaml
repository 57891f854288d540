# docs/operations/kubernetes.md is the guide.

# The name of the objects, in place of the release's. A change leaves the volumes behind.
fullnameOverride: ""

image:
  repository: stint
  # Defaults to the chart's version.
  tag: ""
  pullPolicy: IfNotPresent
  # As in a pod: [{ name: registry }].
  pullSecrets: []

# A Secret with the keys cluster.secret, worker.secret, admin.token, metrics.token and recovery.key. Without one, the
# chart generates it. Set this if you run `helm template` more than once, as Argo CD does.
existingSecret: ""

clusterDomain: cluster.local

# The text of a jobs file, as from --set-file jobs=jobs.toml. It is applied with --prune.
jobs: ""

replicas:
  count: 3
  # Lets several replicas run on one node, as in a test cluster. The loss of that node can then stop the cluster.
  shareNodes: false
  # Kubernetes does not let an upgrade change these two.
  storage: 20Gi
  storageClass: ""
  resources:
    requests: { cpu: 500m, memory: 512Mi }
    limits: { cpu: "2", memory: 2Gi }
  # More names for the certificates, such as that of a load balancer.
  tlsNames: []
  # More tables for stint.toml, such as [oidc]. Set single keys with `env`, as in STINT_REPLICA__PUBLIC_URL.
  config: ""
  env: []
  envFrom: []
  volumes: []
  volumeMounts: []
  # These two also apply to the pods that apply the jobs file and run the drill.
  podLabels: {}
  podAnnotations: {}
  # Fields that are merged into the pod's spec, such as nodeSelector and tolerations. A list replaces the chart's.
  podSpec: {}

# Pools of workers. Each has the label pool=NAME, and can set any key of poolDefaults.
pools:
  default: {}

poolDefaults:
  count: 2
  # Leaves the count to an autoscaler.
  autoscaled: false
  # An application's image, into which the pod copies the worker. Defaults to stint's.
  image: ""
  # An existing namespace. Defaults to the release's.
  namespace: ""
  # How long a stopping pod waits for its jobs. Those that take longer run again.
  finishLimitSeconds: 300
  runsMax: 12
  # Both the requests and the limits, because only then does the OOM killer choose jobs before the worker.
  resources: { cpu: "1", memory: 2Gi }
  # More labels for `where`.
  labels: {}
  # The variables of the image and the pod that jobs get, such as [PATH, "DATABASE_*"].
  passEnvironment: []
  # More keys for [worker] in worker.toml, and then more tables.
  config: ""
  readOnlyRootFilesystem: true
  env: []
  envFrom: []
  volumes: []
  volumeMounts: []
  podLabels: {}
  podAnnotations: {}
  podSpec: {}

backup:
  # An empty schedule turns the backups off.
  schedule: "15 3 * * *"
  keep: 14
  # More keys for [cluster.backup], such as `copy`.
  config: ""
  # Whether replicas that are all empty restore the newest backup, instead of creating an empty cluster.
  restore: true
  # A ReadWriteMany claim that all replicas share. Without one, each gets a second volume of this size and class.
  # Kubernetes does not let an upgrade change that choice.
  existingClaim: ""
  storage: 20Gi
  storageClass: ""

# A ServiceMonitor and a PrometheusRule, for the Prometheus Operator.
monitoring:
  enabled: false
  # The labels by which your Prometheus selects them.
  labels: {}
  # The metrics' `job` label. Each cluster that a Prometheus scrapes needs its own.
  job: stint
  # A ConfigMap with the cluster's authority as ca.pem. Without one, Prometheus does not verify the replicas.
  caConfigMap: ""
