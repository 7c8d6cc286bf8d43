# Stands in for root and systemd in the guide to production. Services run from their units, by confined.py.
UNITS=$PWD/units
mkdir "$UNITS"
unset WATTLOOM_LEDGER # the town knows its gateways
declare -A running

sudo() { "$@"; }

systemctl() {
  local verb=$1 name
  for name in "${@:2}"; do
    case $verb:$name in
      *:--* | kill:KILL) ;;
      *:*.timer) test -f "$UNITS/$name" ;;
      enable:*) python "$CONFINED" "$UNITS/$name.service" >> "$name.log" 2>&1 & running[$name]=$! ;;
      start:*) python "$CONFINED" "$UNITS/$name.service" ;;
      kill:*) kill -KILL "${running[$name]}" ;;
      disable:*) wait "${running[$name]}" || true; unset "running[$name]" ;;
      stop:*) kill "${running[$name]}"; wait "${running[$name]}"; unset "running[$name]" ;; # fails unless it exits with 0
      *) echo "systemctl $verb: no stand-in"; return 1 ;;
    esac
  done
}

# The guide sleeps only to wait for a service. That ends when one of them has died.
sleep() {
  local name
  for name in "${!running[@]}"; do kill -0 "${running[$name]}" || { echo "$name has ended"; exit 1; }; done
  command sleep "$@"
}
