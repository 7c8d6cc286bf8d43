"""Two simulated utilities on four validators. They can found a community, and north hosts the order books."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from dataclasses import dataclass, replace
from datetime import date, datetime
from functools import partial
from pathlib import Path
from typing import Final, cast

from chaincode.governance.messages import CastVote, Proposal, Propose, SetIssuingLimit
from identity.certificates import Authority
from identity.parsing import parse
from market.holds.folder import HoldFolder, HoldSettings
from market.holds.ledger import LedgerTime
from market.holds.server import HoldServer
from market.office.partners.charters import draft_charter, sign_charter
from market.service.duties.opening import prepare
from market.service.market import Market
from market.service.run import DutyCallback
from market.simulation.replay.grid import GridScript
from market.simulation.replay.holds import NODE, serving_private_trades
from market.simulation.replay.network import JumpingClock, make_network
from market.simulation.replay.run import Simulation, replaying
from market.simulation.replay.simulated_meters import certify_homes, example_manufacturer
from market.simulation.replay.town import EXAMPLE_TARIFF, Replayed, open_town
from market.simulation.sample_homes.measurements import MeasuredHome
from market.storage.agenda import Event
from market.storage.folder import SETTINGS, Town
from market.storage.ledger import endpoint_of
from market.storage.membership import Membership, membership
from market.storage.settings import MarketKind
from network.client import Client
from network.consortium import voting_keys
from network.consortium.effects import read_issuer
from network.consortium.governance import administrator, administrator_client
from network.consortium.layout import NetworkFolder
from wattloom import DAY_S
from wattloom.ports import free_address

HOST: Final = "north"

TARIFFS: Final = {HOST: EXAMPLE_TARIFF, "east": EXAMPLE_TARIFF.with_name("second_tariff.yaml")}

VALIDATORS: Final = (*TARIFFS, "south", "west")

IDLE_S: Final = 120
"""Market time between the blocks of an idle network, s; they show which validators sign."""

NETWORK: Final = "network"
"""The network's folder, beside one for each utility."""


def open_utilities(
    path: Path,
    data: Path,
    *,
    days: int,
    most_homes: int,
    speed: int,
    tariffs: Mapping[str, Path] = TARIFFS,
    is_lopsided: bool = False,
    kind: MarketKind = "sharing",
    settings: Mapping[str, object] | None = None,
) -> list[Replayed]:
    """Make a network and two towns in a new folder; the homes of `data` go to them by turns.

    If `is_lopsided`, the first town gets the half of the homes with most solar power instead. `speed` is the
    highest at which the clock will run. Raises as `open_town` does.
    """

    def join(name: str, opens: datetime) -> Membership:
        if not (path / NETWORK).exists():
            heartbeat_s = max(1, IDLE_S // speed)
            make_network(
                path / NETWORK,
                start=opens,
                speed=1,
                members=VALIDATORS,
                heartbeat_s=heartbeat_s,
            )
        # Books close earlier for a higher pace. A stopped validator misses its turns, so blocks take longer.
        return replace(membership(path / NETWORK, name), pace=2 * speed)

    def pick(number: int, homes: Sequence[MeasuredHome]) -> Sequence[MeasuredHome]:
        if not is_lopsided:
            return homes[number :: len(tariffs)]
        by_sun = sorted(homes, key=lambda each: -each.pv_kwh.sum())
        half = len(homes) // 2
        # A town's second customer pays by transfer, so it should be the one who has an invoice to pay.
        return by_sun[half:] if number else [by_sun[0], *reversed(by_sun[1:half])]

    return [
        open_town(
            path / name,
            data,
            days=days,
            tariff=str(tariff),
            most_homes=most_homes,
            live_balance=True,
            join=partial(join, name),
            pick=partial(pick, number),
            kind=kind,
            settings=settings,
        )
        for number, (name, tariff) in enumerate(tariffs.items())
    ]


def found_community(towns: Sequence[Town], first_day: date) -> None:
    """Let the utilities of a running network sign a charter, as their clerks would."""
    names = [each.settings.organisation for each in towns]
    charter = None
    for town in towns:
        endpoint = endpoint_of(town)
        with Client(
            endpoint.addresses, ca_certificate=endpoint.ca_certificate, identity=town.member("utility")
        ) as utility:
            charter = charter or draft_charter(
                utility, town, name="valley", partners=names, first_day=first_day
            )
            sign_charter(utility, town, charter)


def open_tour_proposal(network: Path) -> None:
    """Let east propose to double its issuing limit, and south agree, so that the host's vote decides."""
    folder = NetworkFolder.open(network)
    with administrator_client(folder, "east") as east:
        doubled = SetIssuingLimit(organisation="east", limit_nano=2 * read_issuer(east, "east").limit_nano)
        wish = Propose(action=doubled, open_for_s=30 * DAY_S)
        number = east.submit("governance:propose", wish, Proposal).result.number
    for name in ("east", "south"):
        with administrator_client(folder, name) as voter:
            voter.submit("governance:vote", CastVote(number=number, approve=True))


def certify_visitor(network: Path, organisation: str, holder: str, public_key: str) -> None:
    """Certify a voting key, as the organisation's operator would with its root key."""
    folder = NetworkFolder.open(network)
    voting_keys.certify(folder, Authority.load(folder.organisation_path(organisation)), holder, public_key)


def certify_meters(homes: Mapping[Town, Sequence[str]], *, now_s: int) -> None:
    """Give some homes certified meters of one manufacturer. The caller must then reopen the towns.

    Witnesses are drawn among all meters, so each town's identity service is named to the others.
    """
    manufacturer = example_manufacturer(now_s=now_s)
    addresses = {town: free_address() for town in homes}
    for town, names in homes.items():
        certify_homes(town, names, now_s=now_s, manufacturer=manufacturer)
        peers = ", ".join(
            f'{{ address = "{address}", ca = "../{other.path.name}/identity/tls/tls-ca.pem" }}'
            for other, address in addresses.items()
            if other is not town
        )
        if peers:
            with (town.path / SETTINGS).open("a", encoding="utf-8") as settings:
                settings.write(f'\n[meters]\naddress = "{addresses[town]}"\npeers = [{peers}]\n')


@dataclass(frozen=True, slots=True)
class Together:
    """The simulations of one ledger's towns; `clock` is None for a town with its own ledger."""

    simulations: Sequence[Simulation]
    clock: JumpingClock | None

    @property
    def markets(self) -> list[Market]:
        """Each town's running market."""
        return [each.market for each in self.simulations]

    async def run_until(
        self,
        until_s: int,
        on_duty: DutyCallback = lambda *_: None,
        *,
        only: Callable[[Event], bool] | None = None,
    ) -> None:
        """Let all towns do their duties up to a time, side by side."""
        try:
            async with asyncio.TaskGroup() as group:
                for simulation in self.simulations:
                    group.create_task(simulation.run_until(until_s, on_duty, only=only))
        except ExceptionGroup as failures:  # commands explain an error, and not a group
            raise failures.exceptions[0] from None

    @contextmanager
    def hurrying(self, until_s: int) -> Iterator[None]:
        """Make the network reach `until_s` in few blocks, because each block costs validators CPU time.

        The clock jumps over several slots at once, so agents place no orders, which would come too late.
        Joint plans are computed off the ledger. Readings and bills are made as usual.
        """
        assert self.clock is not None  # noqa: S101 - a solo ledger is fast enough
        markets = [(each, each.plans_off_ledger, each.records.households()) for each in self.markets]
        ordering = [
            (market, each.home) for market, _, homes in markets for each in homes if each.agent_orders
        ]
        self.clock.hurries_until_s = until_s
        for market, home in ordering:
            market.records.change_household(home, agent_orders=False)
        for market in self.markets:
            market.plans_off_ledger = True
            market.ordered_for_s = until_s  # the books before it close during the jumps
        try:
            yield
        finally:
            for market, home in ordering:
                market.records.change_household(home, agent_orders=True)
            for market, plans_off_ledger, _ in markets:
                market.plans_off_ledger = plans_off_ledger


@asynccontextmanager
async def replaying_together(
    towns: Sequence[Replayed],
    network: Path | None,
    *,
    speed: float = 0.0,
    slow_from_s: int = 0,
    grid: GridScript | None = None,
    runs_traders: bool = True,
) -> AsyncIterator[Together]:
    """Start the towns of a running network, or one town with its own ledger.

    `grid` applies to the first town. For `runs_traders`, see `simulating`.
    """
    async with AsyncExitStack() as stack:
        clock, town = None, towns[0].town
        if network is not None:
            folder = NetworkFolder.open(network)
            admin = await stack.enter_async_context(endpoint_of(town).client(administrator(folder, HOST)))
            rule = folder.market_clock()
            assert rule is not None  # noqa: S101 - `open_utilities` has made a test ledger
            clock = JumpingClock(rule, admin, slot_s=town.settings.slot_s)
        simulations: list[Simulation] = []
        for member_town in towns:
            script = None if simulations else grid
            started = replaying(
                member_town,
                speed=speed,
                slow_from_s=slow_from_s,
                grid=script,
                shared_clock=clock,
                runs_traders=runs_traders,
            )
            simulations.append(await stack.enter_async_context(started))
            if network is not None:  # the host's books must be there before its guest begins
                await prepare(simulations[-1].market)
        yield Together(simulations, clock)


@asynccontextmanager
async def serving_hold_nodes(together: Together, network: Path | None) -> AsyncIterator[None]:
    """Run the servers for private trades. Members without homes run a hold node too, to reach a quorum."""
    endpoint, markets = together.simulations[0].endpoint, together.markets
    async with AsyncExitStack() as stack:
        for name in VALIDATORS[len(markets) :] if network is not None else ():
            folder = NetworkFolder.open(cast("Path", network))
            node = _make_hold_node(folder.path.parent / name, folder, markets[0].town)
            admin = markets[0].utility.acting_as(administrator(folder, name))
            await admin.submit("escrow:register_hold_node", node.registration())
            clock = LedgerTime(markets[0].clock.seconds, endpoint.clock)
            server = HoldServer(
                node, address=node.settings.address, client=endpoint.client(node.member()), clock=clock
            )
            await server.start()
            stack.push_async_callback(server.stop)
        await stack.enter_async_context(serving_private_trades(markets, endpoint, network))
        yield


def _make_hold_node(path: Path, network: NetworkFolder, town: Town) -> HoldFolder:
    """Make the node of the member that `path` is named after; it reaches the ledger as `town` does."""
    authority = Authority.load(network.organisation_path(path.name))
    ledger = town.settings.ledger
    since_s = parse(authority.certificate).not_before_s
    authority.issue_client("relay", role="relayer", not_before_s=since_s).save(path / "relay")
    settings = HoldSettings(
        chain_id=town.settings.chain_id,
        gateways=list(ledger.gateways),
        gateway_ca=f"../../{town.path.name}/{ledger.gateway_ca}",
        member="../relay",
        address=free_address(),
    )
    return HoldFolder.create(path / NODE, settings)
