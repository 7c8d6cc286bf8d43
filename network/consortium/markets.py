"""Finds out which Wattloom release each member's market runs, from what it has reported to a gateway."""

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import msgspec

from chaincode.accounts.records import Issuer, PageOfOrganisations
from chaincode.api import Page
from chaincode.governance.messages import Validators
from chaincode.metering.records import PageOfPeriods, Period
from network.client import Client, ClientError, Program, list_all
from network.consortium.gateways import gateway_addresses, gateway_roots
from network.consortium.governance import administrator, administrators, gateway_client
from network.consortium.layout import NetworkFolder, NodeFolder


class MarketReadiness(msgspec.Struct, frozen=True, kw_only=True):
    """The release of one member's market service or portal, and whether it supports the wanted rules.

    Attributes
    ----------
    program : `service` or `portal`
    release, newest_rules : by its own word; empty and 0 where it has not said
    ready : whether it knows the rules that were asked for; None where it has not said
    """

    organisation: str
    program: str
    release: str = ""
    newest_rules: int = 0
    ready: bool | None = None


def ask_markets(
    network: NetworkFolder, nodes: Sequence[NodeFolder], rules: int, *, patience_s: float
) -> list[MarketReadiness] | None:
    """Ask all gateways for the markets' releases; return None if no administrator gets an answer."""
    for organisation in administrators(network):
        identity = administrator(network, organisation)
        try:
            with gateway_client(network, nodes, identity=identity, patience_s=patience_s) as client:
                with_market = _with_market(client)
        except ClientError:
            continue
        clients = [
            gateway_client(network, [each], identity=identity, patience_s=patience_s) for each in nodes
        ]
        here = len(network.nodes())
        clients += [
            Client([each], ca_certificate=gateway_roots(network), identity=identity, patience_s=patience_s)
            for each in gateway_addresses(network, organisation)[here:]
        ]
        with ThreadPoolExecutor(max_workers=16) as pool:
            declared = [each for found in pool.map(_programs, clients) for each in found]
        return judge_markets(with_market, declared, rules)
    return None


def judge_markets(
    with_market: Sequence[str], declared: Sequence[Program], rules: int
) -> list[MarketReadiness]:
    """Return the readiness of each reported program, and an entry for each silent market service."""
    found = {(name, "service"): MarketReadiness(organisation=name, program="service") for name in with_market}
    for program in sorted(declared, reverse=True):  # where gateways differ, the oldest counts
        found[program.organisation, program.name] = MarketReadiness(
            organisation=program.organisation,
            program=program.name,
            release=program.release,
            newest_rules=program.newest_rules,
            ready=program.newest_rules >= rules,
        )
    return [found[key] for key in sorted(found)]


def market_row(market: MarketReadiness) -> tuple[str, ...]:
    """Return a market program's row in the table of `wattloom network readiness`."""
    if market.ready is None:
        return market.organisation, market.program, "has not said", "", "unknown"
    ready = "yes" if market.ready else "NO"
    return market.organisation, market.program, market.release, str(market.newest_rules), ready


def market_warnings(markets: Sequence[MarketReadiness] | None, rules: int) -> Iterator[str]:
    """Yield warnings about markets that are too old for `rules`, or whose release is unknown."""
    if markets is None:
        yield "the members' markets were not asked: that needs a running node, and an `admin` folder here"
        return
    for market in markets:
        if market.ready is False:
            yield (
                f"the {market.program} of {market.organisation} is too old for rules {rules}: its bills stop "
                "at a field that it does not know. Ask for an upgrade before the vote"
            )
    if silent := [each.organisation for each in markets if each.ready is None]:
        yield (
            f"no release is known of the market of {', '.join(silent)}: it is stopped, or its gateway "
            "was not asked. Ask for its release before the vote"
        )


def _with_market(client: Client) -> list[str]:
    """Name the organisations that have metering periods."""
    seats = client.evaluate("governance:read_validators", None, Validators).seats
    issuers = list_all(client, "accounts:list_issuers", PageOfOrganisations(), Issuer)
    names = {each.organisation for each in seats} | {each.organisation for each in issuers}
    return [
        name
        for name in sorted(names)
        if client.evaluate(
            "metering:list_periods", PageOfPeriods(organisation=name, limit=1), Page[Period]
        ).items
    ]


def _programs(client: Client) -> Sequence[Program]:
    with client, suppress(ClientError):
        if node := client.describe_node():
            return node.programs
    return ()
