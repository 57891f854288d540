# Three replicas, a load balancer and a worker on one host, with TLS on every connection:
#
#   docker compose up -d
#   docker compose run --rm stint job submit hello -p name=world --follow
#
# The first administrator's token is in files/admin.token. After changing this file or the image, run ./roll,
# because `up` would restart all replicas at once. See docs/operations/install.md.
x-confined: &confined
  # `unless-stopped` would stop restarting the container after `docker kill -s HUP`.
  restart: always
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Each running job uses a few processes.
  pids_limit: 4096
  # `drain_limit`, plus time to transfer leadership and flush to disk.
  stop_grace_period: 1m
  depends_on:
    prepare: { condition: service_completed_successfully }

x-replica: &replica
  <<: *confined
  image: ${STINT_IMAGE:-stint}
  # `prepare` writes the replica and cluster ids next to the certificates.
  entrypoint: [tini, --, sh, -ac, '. /etc/stint/tls/replica.env && exec stint "$$@"', stint]
  command: [serve]
  environment:
    STINT_CONFIG: /etc/stint/config/stint.toml
  healthcheck:
    test: [CMD, stint, health]
    interval: 5s
    timeout: 5s
    start_period: 5m

x-tools: &tools
  context: .
  args:
    STINT: ${STINT_IMAGE:-stint}
    PACKAGES: haproxy openssl

x-administrator: &administrator
  image: ${STINT_IMAGE:-stint}
  # Only the owner of this directory can read the token.
  user: "0"
  healthcheck: { disable: true }
  environment:
    STINT_ADDRESS: replica-a:7400,replica-b:7400,replica-c:7400
    STINT_CA: /files/ca.pem

services:
  # Creates the certificates, token and data directories of a new cluster, then exits.
  prepare:
    build: *tools
    user: "0"
    network_mode: none
    entrypoint: [bash, /steps/prepare]
    environment:
      # Additional names that clients use for this host, separated by commas.
      NAMES: ${STINT_NAMES:-}
    volumes:
      - ./steps:/steps:ro
      - ./config:/etc/stint/config:ro
      - ./files:/files
      - data-a:/volumes/a
      - data-b:/volumes/b
      - data-c:/volumes/c

  replica-a:
    <<: *replica
    volumes:
      # Mount the directory, because a mounted file goes stale when an editor replaces it.
      - ./config:/etc/stint/config:ro
      - ./files/00000000000a:/etc/stint/tls:ro
      - data-a:/var/lib/stint
  replica-b:
    <<: *replica
    volumes:
      - ./config:/etc/stint/config:ro
      - ./files/00000000000b:/etc/stint/tls:ro
      - data-b:/var/lib/stint
  replica-c:
    <<: *replica
    volumes:
      - ./config:/etc/stint/config:ro
      - ./files/00000000000c:/etc/stint/tls:ro
      - data-c:/var/lib/stint

  balancer:
    <<: *confined
    build: *tools
    entrypoint: [tini, --, haproxy, -db, -f, /etc/stint/config/haproxy.cfg]
    environment:
      LISTEN: ":7400"
      CA: /etc/stint/tls/ca.pem
      A: replica-a:7400
      B: replica-b:7400
      C: replica-c:7400
    volumes:
      - ./config:/etc/stint/config:ro
      - ./files/public:/etc/stint/tls:ro
    ports: ["${STINT_PORT:-7400}:7400"]

  # Creates the worker's invitation, then exits. This keeps the administrator's token away from jobs.
  invite:
    <<: *administrator
    entrypoint: [tini, --, sh, /steps/invite]
    volumes:
      - ./steps:/steps:ro
      - ./files:/files:ro
      - worker:/var/lib/stint
    depends_on: [replica-a, replica-b, replica-c]

  worker:
    <<: *confined
    image: ${STINT_IMAGE:-stint}
    command: [worker, run, --config, /etc/stint/config/worker.toml]
    # A worker has no port to probe.
    healthcheck: { disable: true }
    volumes:
      - ./config:/etc/stint/config:ro
      - ./files/public:/etc/stint/tls:ro
      - worker:/var/lib/stint
    depends_on:
      invite: { condition: service_completed_successfully }

  # The command line, for `docker compose run`.
  stint:
    <<: *administrator
    profiles: [by-hand]
    entrypoint: [tini, --, stint, --token-file, /files/admin.token]
    working_dir: /config
    volumes:
      - ./config:/config:ro
      - ./files:/files:ro

volumes:
  data-a:
  data-b:
  data-c:
  worker:
