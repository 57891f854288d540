# The chart's values for nodes that share two CPUs.
image: { tag: latest }
replicas:
  resources:
    requests: { cpu: 300m }
poolDefaults:
  count: 1
  resources: { cpu: 500m, memory: 1Gi }
pools:
  default:
    podSpec: { nodeSelector: { kubernetes.io/hostname: node2 } }
  shop:
    image: shop
    namespace: shop
    env: [{ name: DATABASE_URL, value: orders }]
    passEnvironment: [PATH, "DATABASE_*"]
    podSpec:
      nodeSelector: { kubernetes.io/hostname: node3 }
      securityContext: { runAsUser: 1000, runAsGroup: 1000 }
backup: { schedule: "* * * * *", keep: 2 }
jobs: |
  [actions.invoices]
  command = ["invoices"]
  where = "pool == shop"

  [actions.run]
  shell = 'eval "$STINT_PARAM_SCRIPT"'

  [actions.unlock]
  shell = '[ "$PASSWORD" = swordfish ]'
  environment.PASSWORD = "{secret:password}"
