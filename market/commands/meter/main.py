"""`wattloom meter`: a meter without OpenSSL has only the commands that need no connection."""

from importlib import import_module
from importlib.util import find_spec

from market.commands.meter import offline

if find_spec("cryptography") is not None:
    import_module("market.commands.meter.online")  # adds its commands

app = offline.app
