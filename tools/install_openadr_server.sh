#!/usr/bin/env bash
# Builds the OpenADR server that `make soak` runs against into the user's cache, which takes 7 CPU minutes. Its
# migrations need a newer PostgreSQL than Debian 12 has.
set -euo pipefail

root="${XDG_CACHE_HOME:-$HOME/.cache}/wattloom/services/openleadr-vtn-0.2.8"
for tool in cargo micromamba; do
  command -v $tool >/dev/null || { echo "$tool is missing, so the test against an OpenADR server is skipped" >&2; exit 0; }
done
[ -x "$root/postgres/bin/initdb" ] ||
  micromamba create --quiet --yes --prefix "$root/postgres" --channel conda-forge 'postgresql>=16' >/dev/null
[ -x "$root/bin/openleadr-vtn" ] ||
  SQLX_OFFLINE=true CARGO_PROFILE_DEV_DEBUG=0 cargo install --root "$root" --debug openleadr-vtn@0.2.8 \
    --no-default-features --features postgres,internal-oauth
