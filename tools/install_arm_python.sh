#!/usr/bin/env bash
# Unpacks Debian 12's Python for 64-bit ARM into the user's cache, for the tests that run it under qemu-user.
# It needs no root, runs no package's script, and changes neither the system's package lists nor the kernel.
set -euo pipefail
root=${XDG_CACHE_HOME:-$HOME/.cache}/wattloom/services/arm-python

[ -x "$root/usr/bin/python3.11" ] && exit 0
grep -qs '^12\.' /etc/debian_version || exit 0 # other systems have no such package, and skip these tests
if [ "${1:-}" = --list ]; then
  echo "Python for ARM, from Debian's packages, in $root (100 MB)"
  exit 0
fi

mkdir -p "$(dirname "$root")"
work=$(mktemp -d "$root.XXXXXX")
trap 'rm -rf "$work"' EXIT
mkdir -p "$work/lists/partial" "$work/archives/partial" "$work/root"
touch "$work/status"
options=(
  -qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o Debug::NoLocking=1
  -o "Dir::State=$work" -o "Dir::State::status=$work/status" -o "Dir::Cache=$work"
)
apt-get "${options[@]}" update
apt-get "${options[@]}" install --yes --download-only --no-install-recommends python3.11 libstdc++6
for package in "$work"/archives/*.deb; do
  dpkg-deb --extract "$package" "$work/root"
done
rm -rf "$root"
mv "$work/root" "$root"
