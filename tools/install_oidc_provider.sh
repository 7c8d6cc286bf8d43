#!/usr/bin/env bash
# Installs the OpenID Connect providers that tests sign in through into the user's cache: the certified provider
# `oidc-provider`, and Keycloak with a Java for it. Starts nothing.
set -euo pipefail

services="${XDG_CACHE_HOME:-$HOME/.cache}/wattloom/services"
provider_version=8.8.1
provider="$services/oidc-provider-$provider_version"
keycloak_version=26.7.3
keycloak="$services/keycloak-$keycloak_version"

# Succeeds if a folder is not installed yet, and the tools that install it are there.
is_due() {
  local folder=$1 tool
  shift
  [ -f "$folder/installed" ] && return 1
  for tool in "$@"; do
    command -v "$tool" >/dev/null || { echo "$tool is missing, so ${folder##*/} is not installed" >&2; return 1; }
  done
}

if [ "${1:-}" = --list ]; then
  is_due "$provider" npm && echo "an OpenID Connect provider, with npm into $services"
  is_due "$keycloak" mvn micromamba && echo "Keycloak and a Java for it, with Maven and micromamba into $services"
  exit 0
fi

if is_due "$provider" npm; then
  npm install --prefix "$provider" --silent --ignore-scripts --no-audit --no-fund "oidc-provider@$provider_version"
  touch "$provider/installed"
fi

if is_due "$keycloak" mvn micromamba; then
  rm -rf "$keycloak"
  micromamba create --quiet --yes --prefix "$keycloak/java" --channel conda-forge openjdk=21 >/dev/null
  cd "$keycloak"
  mvn --batch-mode --quiet dependency:copy -DoutputDirectory=. \
    -Dartifact="org.keycloak:keycloak-quarkus-dist:$keycloak_version:tar.gz"
  touch installed
fi
