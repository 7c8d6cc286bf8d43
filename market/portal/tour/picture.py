"""The picture on a demo's start page: its simulated homes, and its ledger's newest blocks.

Only simulated markets are drawn, because the picture shows what each single home draws or feeds in.
"""

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from market.households.readings import Reading, Source
from market.portal.console.block_list import BlockRow, block_rows
from market.portal.console.blocks import validator_names
from market.portal.console.ledger import read_ledger
from market.portal.context import Portal
from market.portal.market_kind import is_peer_to_peer_on
from market.portal.tour.result import StreetResult, street_result
from market.portal.trading.depth import cleared_books
from market.tariffs.invoice_lines import NANO_PER_CENT, cents_adding_up
from network.client import ClientError
from wattloom import DAY_S

TENTH_W: Final = 100
SHOWN_BLOCKS: Final = 4
READ_BLOCKS: Final = 12
"""Many blocks are empty, so the picture prefers those with transactions among this many."""


class SimulatedHome(msgspec.Struct, frozen=True, kw_only=True):
    """A home in the last time slot that has ended.

    Fields
    ------
    account : the demo's account for this home, if it has one
    net_w : what its meter has counted; negative: it has fed in
    has_panels : whether it has generated or fed in on that day or the day before
    battery_percent : None without a battery, or if the home's agent runs at home
    """

    utility: str
    home: str
    account: str
    net_w: int
    has_panels: bool
    battery_percent: int | None


class Neighbourhood(msgspec.Struct, frozen=True, kw_only=True):
    """The simulated homes of all utilities.

    Fields
    ------
    shared_w : the part of the homes' surplus that other homes have drawn in the same slot
    grid_w : what they have drawn from the grid together; negative: what they have fed in
    traded_w : the volume of that slot's order book, which includes what agents order in excess; None unless
        the market is peer-to-peer
    """

    homes: list[SimulatedHome]
    shared_w: int
    grid_w: int
    traded_w: int | None = None
    result: StreetResult | None = None

    def rounded(self) -> "Neighbourhood":
        """Return the powers in tenths of a kW, rounded so that the picture's figures add up."""
        drawn_w = _in_tenths([max(home.net_w, 0) for home in self.homes])
        fed_in_w = _in_tenths([max(-home.net_w, 0) for home in self.homes])
        homes = [
            replace(home, net_w=drawn - fed_in)
            for home, drawn, fed_in in zip(self.homes, drawn_w, fed_in_w, strict=True)
        ]
        shared_w = min(sum(drawn_w), sum(fed_in_w))
        return replace(self, homes=homes, shared_w=shared_w, grid_w=sum(drawn_w) - sum(fed_in_w))


class NewestBlocks(msgspec.Struct, frozen=True, kw_only=True):
    """The ledger's newest blocks in ascending order, and whether each validator (if any) signs."""

    validators: dict[str, bool]
    blocks: list[BlockRow]


def neighbourhood_of(portals: Sequence[Portal], accounts: Mapping[str, str], *, at_s: int) -> Neighbourhood:
    """Return the homes of the simulated markets among `portals`; `accounts` are keyed by party ID."""
    simulated = [portal for portal in portals if portal.town.is_simulated]
    homes = [home for portal in simulated for home in _homes_of(portal, accounts, at_s)]
    drawn_w = sum(home.net_w for home in homes if home.net_w > 0)
    fed_in_w = -sum(home.net_w for home in homes if home.net_w < 0)
    return Neighbourhood(
        homes=homes,
        shared_w=min(drawn_w, fed_in_w),
        grid_w=drawn_w - fed_in_w,
        traded_w=_traded_w(simulated[0], at_s) if simulated else None,
        result=street_result(simulated, at_s) if simulated else None,
    )


def newest_blocks(*, among: int = READ_BLOCKS) -> NewestBlocks | None:
    """Choose from the newest `among` blocks; return None if the ledger does not answer."""
    try:
        with read_ledger() as reader:
            ledger = reader.client.describe()
            node = reader.client.describe_node()
            heights = range(max(1, ledger.height - among + 1), ledger.height + 1)
            blocks = block_rows(reader, ledger, [heights], validator_names(reader.client, ledger))
    except ClientError:
        return None
    preferred = sorted(blocks, key=lambda block: (block.transactions > 0, block.height))[-SHOWN_BLOCKS:]
    blocks = [block for block in blocks if block in preferred]
    validators = node.validators if node else ()
    return NewestBlocks(validators={each.node: each.signs for each in validators}, blocks=blocks)


def _in_tenths(powers_w: Sequence[int]) -> list[int]:
    """Round powers to whole tenths of a kW, in W, as a bill's lines are rounded to cents."""
    scaled = [watts * NANO_PER_CENT // TENTH_W for watts in powers_w]
    return [tenths * TENTH_W for tenths in cents_adding_up(scaled, round(sum(powers_w) / TENTH_W))]


def _traded_w(portal: Portal, at_s: int) -> int | None:
    settings = portal.town.settings
    start_s = settings.calendar.start_of(at_s) - settings.slot_s
    if not is_peer_to_peer_on(portal, settings.calendar.day(start_s)):
        return None
    traded_wh = sum(book.volume_wh for book in cleared_books(portal, start_s, start_s + 1))
    return traded_wh * 3_600 // settings.slot_s


def _homes_of(portal: Portal, accounts: Mapping[str, str], at_s: int) -> list[SimulatedHome]:
    settings = portal.town.settings
    midnight_s, place = settings.calendar.place(settings.calendar.start_of(at_s) - settings.slot_s)
    metered = _readings(portal, midnight_s, Source.METER)
    reported = _readings(portal, midnight_s, Source.LIVE)
    sunny = _homes_with_panels(portal, midnight_s)
    homes = []
    for household in portal.records.households():
        net_wh = metered.get(household.home, Reading(net_wh=[])).net_wh[: place + 1] or [0]
        devices = reported.get(household.home, Reading(net_wh=[]))
        battery_percent = None
        if household.battery and devices.stored_wh:
            battery_percent = round(devices.stored_wh[-1] / household.battery.capacity_kwh / 10)
        home = SimulatedHome(
            utility=settings.organisation,
            home=household.home,
            account=accounts.get(portal.town.party(household.home), ""),
            net_w=net_wh[-1] * 3_600 // settings.slot_s,
            has_panels=household.home in sunny,
            battery_percent=battery_percent,
        )
        homes.append(home)
    return homes


def _homes_with_panels(portal: Portal, midnight_s: int) -> set[str]:
    found = set()
    for source in (Source.LIVE, Source.METER):
        for day in portal.records.readings(midnight_s - DAY_S, midnight_s + 1, source=source).values():
            found |= {home for home, read in day.items() if any(read.sun_wh) or min([0, *read.net_wh]) < 0}
    return found


def _readings(portal: Portal, midnight_s: int, source: Source) -> dict[str, Reading]:
    return portal.records.readings(midnight_s, midnight_s + 1, source=source).get(midnight_s, {})
