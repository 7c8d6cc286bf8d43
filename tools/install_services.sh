#!/usr/bin/env bash
# Installs the programs and fonts that tests run against, from Debian's packages. Does nothing where all are there.
# Starts nothing: each test run starts its own servers, on loopback, in a folder of its own.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin:$(printf '%s:' /usr/lib/postgresql/*/bin)/usr/bin

declare -A package_of=(
  [initdb]=postgresql
  [pgbouncer]=pgbouncer
  [softhsm2-util]=softhsm2
  [chromium-headless-shell]=chromium-headless-shell
  [faketime]=faketime
  [nginx]=nginx
  [promtool]=prometheus
  [systemd-analyze]=systemd
  [ip]=iproute2
  [pdftotext]=poppler-utils
  [qemu-aarch64-static]=qemu-user-static
)
declare -A package_of_font=(
  [NotoSansThai-Regular.ttf]=fonts-noto-core
  [NotoSansCJK-Regular.ttc]=fonts-noto-cjk
)

missing=()
for program in "${!package_of[@]}"; do
  command -v "$program" >/dev/null || missing+=("${package_of[$program]}")
done
for font in "${!package_of_font[@]}"; do
  [ -n "$(find /usr/share/fonts -name "$font" 2>/dev/null)" ] || missing+=("${package_of_font[$font]}")
done
[ ${#missing[@]} -eq 0 ] && exit 0
if [ "${1:-}" = --list ]; then
  echo "system packages, with apt-get as root: ${missing[*]}"
  exit 0
fi

if ! command -v apt-get >/dev/null; then
  echo "missing: ${missing[*]}; install them with this system's package manager" >&2
  exit 1
fi
as_root=()
[ "$(id -u)" -eq 0 ] || as_root=(sudo)

# Debian starts a server when it installs it, unless this file forbids that.
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ]; then
  trap '"${as_root[@]}" rm -f $policy' EXIT
  printf '#!/bin/sh\nexit 101\n' | "${as_root[@]}" install -m 755 /dev/stdin $policy
fi
"${as_root[@]}" apt-get update -qq
"${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}"

# Nor shall the servers that this script brought start with the machine.
for package in "${missing[@]}"; do
  case $package in nginx | pgbouncer | prometheus | postgresql)
    if [ -d /run/systemd/system ]; then "${as_root[@]}" systemctl disable --quiet "$package"; fi ;;
  esac
done
