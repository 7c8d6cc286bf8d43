# A market and its portal in containers; see docs/reference/operation/deployment.md.
# The containers use the host's network, so the ledger, the portal and the metrics stay on its loopback, and
# the host's nginx (nginx.conf) reaches the portal as it does without containers.
name: wattloom

x-wattloom: &wattloom
  image: ${WATTLOOM_IMAGE:-wattloom:latest}
  user: "10001:10001"
  network_mode: host
  init: true
  restart: unless-stopped
  stop_grace_period: 60s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: [/tmp]
  ulimits: {nofile: 65536}
  volumes: ["${WATTLOOM_DATA:-/srv/wattloom}:/srv/wattloom"]

# A container is unhealthy while it does not answer, or a check of its own part fails.
x-health: &health
  interval: 30s
  timeout: 30s
  retries: 3
  start_period: 120s

services:
  market:
    <<: *wattloom
    command: [wattloom, market, serve, town, --metrics-port, "9480"]
    healthcheck: {<<: *health, test: [CMD, python, -m, wattloom.healthcheck, "9480", market]}
  portal:
    <<: *wattloom
    command: [wattloom, market, portal, town, --metrics-port, "9481", --url, "${WATTLOOM_URL:?the public URL of the portal}"]
    healthcheck: {<<: *health, test: [CMD, python, -m, wattloom.healthcheck, "9481", portal]}
  identity:
    <<: *wattloom
    profiles: [identity]
    command: [wattloom, identity, serve, identity, --metrics-port, "9470", --address, "${WATTLOOM_IDENTITY_ADDRESS:-127.0.0.1:7470}"]
    healthcheck: {<<: *health, test: [CMD, python, -m, wattloom.healthcheck, "9470", identity]}
  hold:
    <<: *wattloom
    profiles: [hold]
    command: [wattloom, hold, serve, hold, --metrics-port, "9490"]
    healthcheck: {<<: *health, test: [CMD, python, -m, wattloom.healthcheck, "9490", holds]}
  # Runs once: `docker compose run --rm backup`. With another command it serves for all other work, too.
  backup:
    <<: *wattloom
    profiles: [once]
    restart: "no"
    # The ledger's store tells its readers apart by process ID. In a PID namespace of its own, a backup would get
    # the same ID as the market in its container, and could not read the ledger while the market runs.
    pid: host
    command: [wattloom, market, backup, town, --to, backups, --keep, "14"]
