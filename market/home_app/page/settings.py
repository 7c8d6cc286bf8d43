"""The table `[page]` of a home's settings: where the page listens, and under which names."""

import re
from ipaddress import ip_address
from typing import Final

import msgspec

from wattloom.form import WrongField
from wattloom.messages import Message

HOST_NAME: Final = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?", re.IGNORECASE | re.ASCII)
PORT: Final = re.compile(r"[0-9]{1,5}")
LAST_PORT: Final = 65_535


class PageSettings(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The address and host names under which the page is served.

    Fields
    ------
    listen : IP address and port; port 0 takes a free one. `0.0.0.0:8380` opens the page to the home network
    names : further host names of the page, such as `["wattloom.home.arpa"]`; set this for a reverse proxy
    """

    listen: str = "127.0.0.1:8380"
    names: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        port = self.listen.rpartition(":")[2]
        if not (is_address(self.host) and PORT.fullmatch(port) and int(port) <= LAST_PORT):
            problem = Message(
                "%(address)s is not an IP address with a port; write 127.0.0.1:8380 for this computer alone, "
                "or 0.0.0.0:8380 for the home network",
                address=repr(self.listen),
            )
            raise WrongField("listen", problem)
        for name in self.names:
            if not HOST_NAME.fullmatch(name):
                problem = Message(
                    "%(name)s is not a host name; write it without http:// and port, "
                    "such as wattloom.home.arpa",
                    name=repr(name),
                )
                raise WrongField("names", problem)

    @property
    def host(self) -> str:
        """The address of `listen`, without the brackets of IPv6."""
        host = self.listen.rpartition(":")[0]
        return host.strip("[]") if host.startswith("[") or ":" not in host else ""

    @property
    def port(self) -> int:
        """The port of `listen`."""
        return int(self.listen.rpartition(":")[2])

    @property
    def is_local(self) -> bool:
        """Whether only this computer can reach the page: it listens on loopback, and no proxy is named."""
        return not self.names and ip_address(self.host).is_loopback


def is_address(host: str) -> bool:
    """Tell whether a host is an IP address."""
    try:
        ip_address(host)
    except ValueError:
        return False
    return True
