"""Two simulated utilities on four validators. North hosts the order books, and east's homes trade there."""

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Final

from market.replay.meters import certify_homes, example_manufacturer
from market.replay.network import JumpingClock, make_network
from market.replay.town import EXAMPLE_TARIFF, Replayed, open_town
from market.town.folder import SETTINGS, Town
from market.town.ledger import endpoint_of
from market.town.membership import Membership, membership
from network.consortium.governance import administrator
from network.consortium.layout import NetworkFolder
from wattloom.ports import free_address

HOST: Final = "north"

TARIFFS: Final = {HOST: EXAMPLE_TARIFF, "east": EXAMPLE_TARIFF.with_name("second_tariff.yaml")}

VALIDATORS: Final = (*TARIFFS, "south", "west")

NETWORK: Final = "network"
"""The network's folder, beside one for each utility."""


def open_utilities(path: Path, data: Path, *, days: int, most_homes: int, speed: int) -> list[Replayed]:
    """Make a network and two towns in a new folder; the homes of `data` go to them by turns.

    `speed` is the highest at which the clock will run. Raises as `open_town` does.
    """

    def join(name: str, opens: datetime) -> Membership:
        if not (path / NETWORK).exists():
            make_network(path / NETWORK, start=opens, speed=1, members=VALIDATORS)
        # Books close earlier for a higher pace. A stopped validator misses its turns, so blocks take longer.
        return replace(membership(path / NETWORK, name), pace=2 * speed)

    return [
        open_town(
            path / name,
            data,
            days=days,
            tariff=str(tariff),
            most_homes=most_homes,
            live_balance=True,
            join=partial(join, name),
            picked=slice(number, None, len(TARIFFS)),
        )
        for number, (name, tariff) in enumerate(TARIFFS.items())
    ]


def certify_meters(homes: Mapping[Town, Sequence[str]], *, now_s: int) -> None:
    """Give some homes of a ledger's new towns meters of one manufacturer; open the towns again then.

    Witnesses are drawn among all meters, so each town's identity service is named to the others.
    """
    manufacturer, addresses = example_manufacturer(now_s=now_s), {town: free_address() for town in homes}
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


@asynccontextmanager
async def jumping_clock(network: Path, towns: Sequence[Town]) -> AsyncIterator[JumpingClock]:
    """Yield the clock that the markets of a running network share."""
    folder = await asyncio.to_thread(NetworkFolder.open, network)
    async with endpoint_of(towns[0]).client(administrator(folder, HOST)) as admin:
        clock = (await admin.describe()).market_clock
        assert clock is not None  # noqa: S101 - `open_utilities` has made it
        yield JumpingClock(clock, admin, slot_s=towns[0].settings.slot_s)
