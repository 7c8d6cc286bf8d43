"""The folder of a rehearsal: a generated town and its ledger, as they are before their first start.

Each run starts from a copy of them, so the folder itself never changes, and every machine has the same one.
"""

from pathlib import Path
from typing import Final

import msgspec
from msgspec import Struct

from identity import files
from loadtest.generator.arrivals import LoadError
from wattloom.ports import is_loopback

PLAN: Final = "rehearsal.json"


class Login(Struct, frozen=True, kw_only=True):
    """A portal account, with the cookies of a browser that has signed in to it.

    Attributes
    ----------
    is_hosted : whether the portal has the key with which the home orders
    invoice : the number of the home's invoice; 0 if it has none
    """

    name: str
    session: str
    device: str
    is_hosted: bool = False
    invoice: int = 0


class ServerPorts(Struct, frozen=True):
    """The ports of a rehearsal, except those of a network's nodes. Metrics are served on loopback."""

    control: int
    portal: int
    portal_metrics: int
    service_metrics: int
    solo_gateway: int
    solo_metrics: int


class Plan(Struct, frozen=True, kw_only=True):
    """Where a rehearsal's servers run, and who visits its portal.

    Attributes
    ----------
    hosts : all machines; the first runs the market's service and portal, and a solo ledger
    agents : the homes that run their own agent
    token : lets a run control the machines
    password : of all accounts
    """

    chain_id: str
    validators: int
    hosts: list[str]
    ports: ServerPorts
    gateways: list[str]
    agents: list[str]
    token: str
    password: str
    homes: list[Login]
    clerk: Login

    @property
    def portal(self) -> str:
        """The portal's URL."""
        return f"http://{self.hosts[0]}:{self.ports.portal}"


class Rehearsal:
    """The paths in a rehearsal's folder."""

    def __init__(self, path: Path) -> None:
        self.path: Final = path.absolute()
        self.ledger_path: Final = self.path / "ledger"
        self.market_path: Final = self.path / "market"

    def load_plan(self) -> Plan:
        """Read the plan; raise `LoadError` if the folder is not a rehearsal."""
        try:
            return msgspec.json.decode((self.path / PLAN).read_bytes(), type=Plan)
        except (OSError, msgspec.MsgspecError) as error:
            reason = f"it has no {PLAN}" if isinstance(error, FileNotFoundError) else error
            raise LoadError(
                f"{self.path}: is not a rehearsal ({reason}); make one with `wattloom loadtest rehearse`"
            ) from error

    def save_plan(self, plan: Plan) -> None:
        """Write the plan, which has the rehearsal's secrets."""
        files.write_new(self.path / PLAN, msgspec.json.encode(plan), mode=files.PRIVATE)


def listening_address(host: str, port: int) -> str:
    """Return the address on which a server listens that others reach at `host`."""
    return f"{host if is_loopback(host) else '0.0.0.0'}:{port}"  # noqa: S104 - other machines send the load
