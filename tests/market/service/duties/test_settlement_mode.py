"""Which days get the community price, and how a market of an earlier release changes over."""

import asyncio
from contextlib import closing
from dataclasses import replace
from datetime import date, timedelta
from pathlib import Path

import pytest

from chaincode.metering.prices import prices_of
from market.commands.market.example import open_example
from market.households.readings import Source
from market.read_model.views import Views
from market.service.duties.opening import AHEAD, open_days
from market.service.views import open_views
from market.simulation.replay.run import replay
from market.simulation.replay.town import open_town
from market.storage.folder import Town
from tests.market.service.duties.support import changed
from tests.market.service.town import FIRST, make_town, opened, start_s
from tests.market.simulation.replay.days import JUNE, write_days
from tests.releases.shell import ask, run, unpack


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ('coordination = "second-order"', 'coordination = "none"'),
        ("# sharing =", "sharing ="),
    ],
)
async def test_sharing_alone_and_a_fixed_price_have_no_community_price(tmp_path, old, new):
    town = make_town(tmp_path / "town")
    (town.path / "sharing.yaml").write_text("inside_cents_per_kwh: 12\n")
    async with opened(town) as market:
        assert (await market.period(FIRST)).has_community_price
        market.town = changed(town, old, new)
        market.settings = market.town.settings
        await market.clock.wait_until(start_s(FIRST))
        [note] = map(str, await open_days(market))
        day = FIRST + timedelta(days=AHEAD)
        assert not (await market.period(day)).has_community_price
        assert note.startswith(f"from {day} on bills follow the meter")


@pytest.mark.long
async def test_in_the_example_of_make_serve_books_clear_and_three_homes_plan_by_masked_decisions(tmp_path):
    example = replace(open_example(tmp_path / "town", homes=10, kind="peer-to-peer"), days=1)
    notes = []
    assert (await replay(example, speed=0, on_duty=lambda _, note: notes.append(note))).billed == 1
    assert sum("3 of them by masked decisions" in note for note in notes) == 2, notes
    slots = example.town.settings.slots_of(example.first)
    with closing(open_views(example.town)) as database, closing(example.town.records()) as records:
        views, homes = Views(database), records.households()
        assert sum(book.volume_wh > 0 for book in views.books(slots.start, slots.stop)) > len(slots) // 6
        have_traded = [any(views.firm_trades(f"town.{each.home}", slots).energy_wh) for each in homes]
        assert have_traded == [each.agent_orders for each in homes]
        at_home = {each.home for each in homes if not each.is_hosted}
        live = records.readings(slots.start, slots.stop, source=Source.LIVE)[slots.start]
        assert len(at_home) == 3
        assert at_home.isdisjoint([*records.plans(), *records.day_plans(slots.start), *live])


@pytest.mark.long
def test_a_town_of_release_861bf0a_changes_over_with_the_next_day_that_opens_and_says_so(
    tmp_path, monkeypatch
):
    """It has lived until the morning of 3 July, and its days are open until 9 July."""
    monkeypatch.chdir(unpack("861bf0a/stored.tar.xz", tmp_path, "town") / "town")
    write_days(Path("data"), days=21, start=JUNE + timedelta(days=20))
    run("identity renew-tls town/ledger/tls --authority town/ledger/tls")
    stored = open_town(Path("town"), Path("data"), days=12, tariff="data/tariff.yaml", most_homes=3)
    asyncio.run(replay(replace(stored, days=5), speed=0, on_duty=lambda *_: None))
    assert (
        "is not delivered; from 2024-07-10 on bills follow the meter"
        in ask("market status town")["settlement"]
    )
    assert asyncio.run(replay(stored, speed=0, on_duty=lambda *_: None)).billed == 12
    town = Town(Path("town"))
    with closing(open_views(town)) as database, closing(town.records()) as records:
        views = Views(database)
        traded, before, after = (town.settings.slots_of(date(2024, 7, day)) for day in (3, 9, 10))
        assert any(views.trades("town.home0002", traded).session.energy_wh)  # by the old release
        assert views.last_bill("town.home0002", traded.start, traded.stop)
        assert not any(views.trades("town.home0002", before).session.energy_wh)
        assert views.last_bill("town.home0002", before.start, before.stop)
        period, statements = views.period(after.start), records.statements(after.start, after.stop)
        assert len(period.plan_nano_per_wh) == 24
        assert len(statements) == 3
        for each in statements:
            slots = zip(each.metered_wh, prices_of(period), strict=True)
            tariff_nano = sum(wh * (price.shortfall if wh > 0 else price.surplus) for wh, price in slots)
            assert views.last_bill(each.party_id, after.start, after.stop).amount_nano < tariff_nano
            assert not any(views.firm_trades(each.party_id, after).paid_nano)
    assert ask("ledger verify town/ledger")["clean"]
