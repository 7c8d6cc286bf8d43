"""systemd units of all our services: what differs between them, and the restrictions that they share.

Source: systemd.service(5), systemd.exec(5) and systemd.syntax(7), of version 252.
"""

import re
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from wattloom.errors import WattloomError

MARK: Final = "# Written by Wattloom."
"""The first words of each generated unit file; a file without them was not written by Wattloom."""

RESTRICTIONS: Final = """\
UMask=0077
NoNewPrivileges=yes
CapabilityBoundingSet=
AmbientCapabilities=
ProtectSystem=strict
ProtectHome=read-only
PrivateTmp=yes
PrivateDevices=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectProc=invisible
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
LockPersonality=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallFilter=~@privileged
SystemCallErrorNumber=EPERM
"""
"""The sandbox options of every unit.

Memory stays writable and executable, because numba compiles the home solver. Netlink is allowed for listing
network addresses.
"""


class UnitError(WattloomError):
    """A value cannot be written into a systemd unit file."""


@dataclass(frozen=True, kw_only=True)
class Unit:
    """A `wattloom` command as a service.

    Attributes
    ----------
    name : of its files without their endings, such as wattloom-market
    words : the command line after `wattloom`; paths are absolute
    writes : the only folders that it may change
    stop_s : how long it may take to end after SIGTERM
    gives_up : after five starts in five minutes. A ledger whose state is damaged stops by itself, and
        starting it over and over would hide that
    final_exit_code : an exit code after which starting again would not help
    compiles : it keeps the compiled home solver, in a cache folder that systemd makes
    system_calls : further system calls that it may make
    daily_at : times of day, HH:MM, at which a timer runs it once; empty: it runs all the time
    """

    name: str
    description: str
    user: str
    words: Sequence[str | Path]
    writes: Sequence[Path]
    stop_s: int = 60
    gives_up: bool = False
    final_exit_code: int | None = None
    compiles: bool = False
    system_calls: Sequence[str] = ()
    daily_at: Sequence[str] = ()

    def files(self) -> dict[str, str]:
        """Return the service and its timer, if it has one, by their files' names. May raise `UnitError`."""
        found = {f"{self.name}.service": self.service()}
        if self.daily_at:
            found[f"{self.name}.timer"] = self._timer()
        return found

    def service(self) -> str:
        """Return the text of the service. May raise `UnitError`."""
        program = Path(sys.executable).with_name("wattloom")
        command = " ".join(_word(each).replace("$", "$$") for each in (program, *self.words))
        limit = ["StartLimitIntervalSec=300", "StartLimitBurst=5"]
        cache = [f"CacheDirectory={self.name}", f"Environment=XDG_CACHE_HOME=/var/cache/{self.name}"]
        return _lines(
            f"{MARK} Its place is /etc/systemd/system/{self.name}.service.",
            "[Unit]",
            f"Description={self.description}",
            "Wants=network-online.target time-sync.target",
            "After=network-online.target time-sync.target postgresql.service",
            *(limit if self.gives_up else ["StartLimitIntervalSec=0"]),
            "",
            "[Service]",
            f"User={_word(self.user)}",
            f"ExecStart={command}",
            *self._starts(),
            f"TimeoutStopSec={self.stop_s}",
            "KillMode=mixed",
            "OOMPolicy=continue",  # by default, a worker that runs out of memory stops the whole service
            "LimitNOFILE=65536",
            f"ReadWritePaths={' '.join(map(_word, self.writes))}",
            *(cache if self.compiles else ()),
            "",
            *RESTRICTIONS.splitlines(),
            *(f"SystemCallFilter={name}" for name in self.system_calls),
            *(() if self.daily_at else ("", "[Install]", "WantedBy=multi-user.target")),
        )

    def _starts(self) -> list[str]:
        if self.daily_at:
            return ["Type=oneshot", "Nice=10"]
        if self.final_exit_code is None:
            return ["Type=exec", "Restart=on-failure", "RestartSec=5"]
        final = f"RestartPreventExitStatus={self.final_exit_code}"
        return ["Type=exec", "Restart=always", "RestartSec=10", final]

    def _timer(self) -> str:
        return _lines(
            f"{MARK} Its place is /etc/systemd/system/{self.name}.timer.",
            "[Unit]",
            f"Description={self.description}, every day",
            "",
            "[Timer]",
            *(f"OnCalendar=*-*-* {each}:00" for each in self.daily_at),
            "Persistent=yes",
            "",
            "[Install]",
            "WantedBy=timers.target",
        )


def _lines(*lines: str) -> str:
    return "\n".join(lines) + "\n"


def _word(value: str | Path) -> str:
    """Quote and escape a value as one word of a unit file, including any `%` and white space."""
    text = str(value)
    if not text.isprintable():
        raise UnitError(f"{text!r}: cannot stand in a systemd unit; leave out its control characters")
    escaped = text.replace("\\", "\\\\").replace("%", "%%").replace('"', '\\"')
    return f'"{escaped}"' if re.search(r"""[\s"'\\;]""", text) else escaped
