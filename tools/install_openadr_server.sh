#!/usr/bin/env bash
# Builds the OpenADR server that one long test runs against into the user's cache, which takes 10 CPU minutes. Its
# migrations need a newer PostgreSQL than Debian 12 has.
set -euo pipefail

root="${XDG_CACHE_HOME:-$HOME/.cache}/wattloom/services/openleadr-vtn-0.2.8"
[ -x "$root/bin/openleadr-vtn" ] && exit 0
for tool in cargo micromamba; do
  command -v $tool >/dev/null || { echo "$tool is missing, so the test against an OpenADR server is skipped" >&2; exit 0; }
done

if [ "${1:-}" = --list ]; then
  # The build takes the newest versions of its dependencies, so it can break on any day. CI leaves it out.
  [ -n "${CI:-}" ] || echo "an OpenADR server, built with cargo into $root (10 CPU minutes)"
  exit 0
fi

[ -x "$root/postgres/bin/initdb" ] ||
  micromamba create --quiet --yes --prefix "$root/postgres" --channel conda-forge 'postgresql>=16' >/dev/null
SQLX_OFFLINE=true CARGO_PROFILE_DEV_DEBUG=0 cargo install --root "$root" --debug openleadr-vtn@0.2.8 \
  --no-default-features --features postgres,internal-oauth
