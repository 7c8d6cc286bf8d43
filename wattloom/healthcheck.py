"""The health check of a container: `python -m wattloom.healthcheck PORT [PART]` asks a metrics port.

It exits with 1 if the server does not answer, or if a check fails: of that part alone, if one is named. It
loads only the standard library, because it runs twice a minute.
"""

import argparse
import json
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from typing import Final

TIMEOUT_S: Final = 25
"""Timeout of the request, s; the checks wait five seconds for each database whose machine is gone."""


def faults(port: int, part: str | None) -> list[str]:
    """Return a sentence for each failing check of the server on a loopback port."""
    try:
        with closing(HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)) as connection:
            connection.request("GET", "/healthz")
            checks = json.load(connection.getresponse())["checks"]
        own = [each for each in checks if part in (None, each["part"])]
    except OSError as error:
        return [f"nothing answers on port {port}: {error.strerror or error}"]
    except (HTTPException, ValueError, LookupError, TypeError):
        return [f"another program has port {port}"]
    if part is not None and not own:
        return [f"the server on port {port} has no checks of {part}"]
    return [
        f"{each['part']}.{each['name']}: {each['sentence']}" for each in own if each["state"] == "failing"
    ]


def _main() -> None:
    parser = argparse.ArgumentParser("python -m wattloom.healthcheck", description=__doc__)
    parser.add_argument("port", type=int, help="the server's --metrics-port, such as 9480")
    parser.add_argument("part", nargs="?", help="part whose checks count, such as portal; default: all")
    asked = parser.parse_args()
    found = faults(asked.port, asked.part)
    parser.exit(1 if found else 0, "\n".join(found or ["ok"]) + "\n")


if __name__ == "__main__":
    _main()
