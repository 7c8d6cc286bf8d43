#!/usr/bin/env bash
# Installs what the long tests of devices run against into the user's cache: mosquitto and Home Assistant (900 MB).
# Does nothing where both are there. Starts nothing: tests/market/devices/rig.py starts them, on loopback.
set -euo pipefail

lock="$(cd "$(dirname "$0")" && pwd)/home_assistant.lock"
cache="${XDG_CACHE_HOME:-$HOME/.cache}/wattloom/services"
mosquitto="$cache/mosquitto-2.0.20"
python="$cache/python-3.14"
home_assistant="$cache/home-assistant-$(sed -n 's/^homeassistant==//p' "$lock")"

fail() { echo "$1" >&2; exit 1; }
from_conda_forge() { rm -rf "$1"; micromamba create --quiet --yes --prefix "$1" --channel conda-forge "$2" >/dev/null; }
is_new_enough() { "$1" -c 'import sys; sys.exit(not (3, 14, 2) <= sys.version_info < (3, 15))' 2>/dev/null; }
has_mosquitto() { [ -x "$mosquitto/sbin/mosquitto" ] || PATH="$PATH:/usr/sbin" command -v mosquitto >/dev/null; }

# Checkouts share the installation, and may be running it. So a longer lock adds to it, and each leaves its own copy.
installed="$home_assistant/installed-$(cksum <"$lock" | cut -d ' ' -f 1).lock"

if [ "${1:-}" = --list ]; then
  has_mosquitto || echo "mosquitto, with micromamba into $cache"
  cmp -s "$lock" "$installed" || echo "Home Assistant and a Python for it (900 MB), into $cache"
  exit 0
fi

mkdir -p "$cache"
if ! has_mosquitto; then
  command -v micromamba >/dev/null ||
    fail "mosquitto is missing: install it with this system's package manager, or install micromamba and run this again"
  from_conda_forge "$mosquitto" mosquitto=2.0.20
fi

cmp -s "$lock" "$installed" && exit 0

if ! compgen -G "$home_assistant/installed*.lock" >/dev/null || ! is_new_enough "$home_assistant/bin/python"; then
  if is_new_enough python3.14; then
    interpreter=python3.14
  else
    interpreter="$python/bin/python"
    if ! is_new_enough "$interpreter"; then
      command -v micromamba >/dev/null ||
        fail "Home Assistant needs Python 3.14.2 or a later 3.14: put python3.14 or micromamba on the PATH and run this again"
      from_conda_forge "$python" "python>=3.14.2,<3.15"
    fi
  fi
  "$interpreter" -m venv --clear "$home_assistant"
fi
echo "installing Home Assistant into $home_assistant"
"$home_assistant/bin/python" -m pip install --quiet --disable-pip-version-check --no-compile --no-deps --requirement "$lock"
cp "$lock" "$installed"
