#!/usr/bin/env bash
# Installs the OpenID Connect providers that tests sign in through into the user's cache. Starts nothing.
# Without an argument it installs the certified provider `oidc-provider`, for CI. With `keycloak` it installs
# Keycloak, which needs Maven and Java 21 or newer, for `make soak`.
set -euo pipefail
services="${XDG_CACHE_HOME:-$HOME/.cache}/wattloom/services"

if [ "${1:-}" = keycloak ]; then
  version=26.7.3
  [ -f "$services/keycloak-quarkus-dist-$version.tar.gz" ] && exit 0
  command -v mvn >/dev/null || { echo "mvn is missing, so the test against Keycloak is skipped" >&2; exit 0; }
  mkdir -p "$services" && cd "$services"
  mvn --quiet dependency:copy -DoutputDirectory=. -Dartifact="org.keycloak:keycloak-quarkus-dist:$version:tar.gz"
else
  version=8.8.1
  root="$services/oidc-provider-$version"
  [ -f "$root/installed" ] && exit 0
  command -v npm >/dev/null || { echo "npm is missing, so the tests of single sign-on are skipped" >&2; exit 0; }
  if [ "${1:-}" = --list ]; then
    echo "an OpenID Connect provider, with npm into $services"
    exit 0
  fi
  npm install --prefix "$root" --silent --ignore-scripts --no-audit --no-fund "oidc-provider@$version"
  touch "$root/installed"
fi
