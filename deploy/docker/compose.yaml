# Three replicas, a load balancer and a worker on one host, with TLS on every connection:
#
#   docker compose up -d
#   docker compose run --rm stint job submit hello -p name=world --follow
#
# The first administrator's token is in files/admin.token. After changing this file or the image, run ./roll,
# because `up` would restart all replicas at once. See docs/operations/docker.md.
x-confined: &confined
  # `unless-stopped` would stop restarting the container after `docker kill -s HUP`.
  restart: always
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Each running job uses a few processes.
  pids_limit: 4096
  # `finish_limit` and `drain_limit`, plus time to transfer leadership and flush to disk.
  stop_grace_period: 6m
  depends_on:
    create: { condition: service_completed_successfully }

x-replica: &replica
  <<: *confined
  image: ${STINT_IMAGE:-stint}
  command: [serve]
  # The configuration file is generated on the replica's volume. Variables such as these override its keys.
  environment:
    STINT_CONFIG: /var/lib/stint/stint.toml
    STINT_WORKER__ACTIONS_FILE: /etc/stint/config/actions.toml
    STINT_LOG__FORMAT: json
    # Additional names that clients use for this host, separated by commas.
    NAMES: ${STINT_NAMES:-}
  healthcheck:
    test: [CMD, stint, health]
    interval: 5s
    timeout: 5s
    start_period: 5m

services:
  # Creates a new cluster, its first token and the invitations for the other services, then exits.
  create:
    image: ${STINT_IMAGE:-stint}
    user: "0"
    # `stint cluster create` checks that it is reachable under the name that it advertises.
    hostname: replica-a
    entrypoint: [tini, --, sh, /steps/create]
    healthcheck: { disable: true }
    environment:
      STINT_CONFIG: /var/lib/stint/stint.toml
    volumes:
      - ./steps:/steps:ro
      - ./files:/files
      - data-a:/var/lib/stint
      - data-b:/volumes/b
      - data-c:/volumes/c
      - worker:/volumes/worker

  replica-a:
    <<: *replica
    entrypoint: [tini, --, sh, /steps/start, replica-a]
    volumes:
      - ./steps:/steps:ro
      # Mount the directory, because a mounted file goes stale when an editor replaces it.
      - ./config:/etc/stint/config:ro
      - data-a:/var/lib/stint
  replica-b:
    <<: *replica
    entrypoint: [tini, --, sh, /steps/start, replica-b]
    volumes:
      - ./steps:/steps:ro
      - ./config:/etc/stint/config:ro
      - data-b:/var/lib/stint
  replica-c:
    <<: *replica
    entrypoint: [tini, --, sh, /steps/start, replica-c]
    volumes:
      - ./steps:/steps:ro
      - ./config:/etc/stint/config:ro
      - data-c:/var/lib/stint

  balancer:
    <<: *confined
    build:
      context: .
      args:
        STINT: ${STINT_IMAGE:-stint}
        PACKAGES: haproxy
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

  worker:
    <<: *confined
    image: ${STINT_IMAGE:-stint}
    command: [worker, run, --config, /etc/stint/config/worker.toml]
    # This worker sets no `health_address`.
    healthcheck: { disable: true }
    volumes:
      - ./config:/etc/stint/config:ro
      - worker:/var/lib/stint

  # The command line, for `docker compose run`.
  stint:
    image: ${STINT_IMAGE:-stint}
    # Only the owner of this directory can read the token.
    user: "0"
    healthcheck: { disable: true }
    environment:
      STINT_ADDRESS: replica-a:7400,replica-b:7400,replica-c:7400
      STINT_CA: /files/ca.pem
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
