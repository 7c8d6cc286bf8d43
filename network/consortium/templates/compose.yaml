# Containers of the network {{ chain_id }}: one node each. A node needs its own folder alone, so copy each to its machine
# and keep there the service that it is for. `network_mode: host` leaves ports and addresses as node.json has them.
# The image must hold wattloom and cometbft {{ engine_version }} (WATTLOOM_ENGINE may name the program).
services:
{% for node in nodes %}
  {{ node.settings.node }}:
    image: ${WATTLOOM_IMAGE:-wattloom:latest}
    command: ["wattloom", "network", "node", "/node"]
    user: "{{ uid }}:{{ gid }}"
    network_mode: host
    restart: unless-stopped
    stop_grace_period: {{ stop_s }}s
    healthcheck:
      test: ["CMD", "python", "-m", "wattloom.healthcheck", "{{ node.settings.ports.metrics }}"]
      interval: 30s
      timeout: 30s
      start_period: 120s
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    tmpfs: [/tmp]
    volumes:
      - {{ quoted(node.path ~ ":/node") }}
{% endfor %}
