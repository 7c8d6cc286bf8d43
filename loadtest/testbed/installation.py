"""All that a rehearsal takes over from a real installation.

Only the fields of `Installation` are copied, so no customer, key, address or path can reach a rehearsal.
"""

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from chaincode.api.versions import NEWEST_RULES
from chaincode.transactive.masked_records import MAX_MASKED_HOMES, MIN_AGENTS
from loadtest.generator.arrivals import LoadError
from loadtest.generator.traffic import Traffic
from loadtest.testbed.servers import HOMES_OF, divide_validators
from loadtest.testbed.staging import ANSWER_S, read_validators
from market.simulation.replay.town import EXAMPLE_TARIFF
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from market.tariffs.files import published_names
from network.client import Client, ClientError

MIN_HOSTED: Final = 2
"""A rehearsal's order book needs a buyer and a seller."""

TRADING_RULES: Final = (
    "kind",
    "coordination",
    "stand_ins",
    "battery_resale",
    "may_raise_peak",
    "mask_in_circles",
)


@dataclass(frozen=True, kw_only=True)
class Installation:
    """The size and the rules of a market and its ledger.

    Attributes
    ----------
    validators : the number of each organisation; empty for a solo ledger
    tariff : a published tariff's name, or a file
    trading : the values of `TRADING_RULES` in `market.toml`
    gateways : the real ledger's addresses, which a rehearsal must not use
    """

    traffic: Traffic
    validators: Mapping[str, int]
    organisation: str = HOMES_OF
    rules_version: int = NEWEST_RULES
    tariff: str = str(EXAMPLE_TARIFF)
    language: str = "en"
    trading: Mapping[str, Any] = field(default_factory=dict)
    gateways: Collection[str] = ()

    def __post_init__(self) -> None:
        """Raise `LoadError` if the town has too many homes or too few agents for a masked session."""
        homes, agents = self.traffic.homes, self.traffic.agents
        if homes > MAX_MASKED_HOMES:
            raise LoadError(f"--homes {homes}: a session takes at most {MAX_MASKED_HOMES:,} homes")
        if agents < MIN_AGENTS:
            raise LoadError(
                f"--homes {homes}: a masked session needs {MIN_AGENTS} agents at home, and this town has "
                f"{agents}; raise --homes or --at-home-percent"
            )
        if homes - agents < MIN_HOSTED:
            raise LoadError(
                f"--homes {homes}: an order book needs {MIN_HOSTED} hosted homes beside the {agents} agents "
                "at home; raise --homes, or lower --at-home-percent"
            )


def example_installation(traffic: Traffic, validators: int) -> Installation:
    """Return an installation with the default rules, whose validators belong to four organisations."""
    return Installation(traffic=traffic, validators=divide_validators(validators) if validators > 1 else {})


def read_installation(path: Path, *, homes: int | None, at_home_percent: float | None) -> Installation:
    """Read a market's folder, and ask its ledger for rules and validators. Nothing is sent to a block.

    `homes` and `at_home_percent` replace the market's own figures. May raise `LoadError`.
    """
    town = Town(path)
    settings = town.settings
    if not settings.has_agenda:
        raise LoadError(f"{path}: bills on demand, so it has no daily peaks; use `wattloom loadtest size`")
    town.stated_tariff()  # a mistake in the file is named here, and not in the copy
    with town.records() as records:
        households = [each for each in records.households() if each.until is None]
    if homes is None and len(households) < MIN_AGENTS + MIN_HOSTED:
        raise LoadError(
            f"{path}: has too few homes yet; give the number that you expect, such as --homes 200"
        )
    homes = homes or len(households)
    if at_home_percent is None:
        own_percent = 100 * sum(not each.is_hosted for each in households) / max(len(households), 1)
        at_home_percent = max(own_percent, 100 * MIN_AGENTS / homes)
    trading = {name: getattr(settings.trading, name) for name in TRADING_RULES}
    if trading["coordination"] == "none":  # a run always has a session
        del trading["coordination"]
    rules_version, validators = _ask_ledger(town)
    return Installation(
        traffic=Traffic(homes=homes, at_home_percent=at_home_percent),
        validators=validators if settings.ledger.gateways else {},
        organisation=settings.organisation,
        rules_version=rules_version,
        tariff=settings.tariff if settings.tariff in published_names() else str(path / settings.tariff),
        language=settings.language,
        trading=trading,
        gateways=settings.ledger.gateways or [settings.ledger.address],
    )


def _ask_ledger(town: Town) -> tuple[int, Counter[str]]:
    """Return the ledger's rules, and the number of active validators of each organisation."""
    ledger = endpoint_of(town)
    auditor = town.member("auditor")
    try:
        with Client(
            ledger.addresses, ca_certificate=ledger.ca_certificate, identity=auditor, patience_s=ANSWER_S
        ) as client:
            return client.describe().rules_version, read_validators(client)
    except ClientError as error:
        raise LoadError(f"{town.path}: its ledger does not answer; start it first ({error})") from error
