"""A large town for the portal: ten homes really trade, and their rows are copied to many homes and days."""

import asyncio
from collections.abc import Mapping
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace
from sqlalchemy import Column, ColumnElement, Connection, MetaData, String, Table, insert, select

from market.agents.forecast.forecasts import LOAD_DAYS
from market.read_model import database as views
from market.simulation.replay.generated import FIRST, write_generated
from market.simulation.replay.run import replay
from market.simulation.replay.town import EXAMPLE_TARIFF, open_town
from market.storage import records
from market.storage.agenda import Event
from market.storage.folder import SETTINGS, Town
from market.storage.records import tables as record_tables
from wattloom import DAY_S
from wattloom.databases import Database

MODELS: Final = 10
EVENING_S: Final = 18 * 3600

DAY_IN: Final = {"day_start_s": DAY_S, "slot_start_s": DAY_S, "at_s": DAY_S, "end_s": DAY_S, "day": 1}
"""Columns that tell a time, and a day in their unit."""

COPIES: Final = Table(
    "copies", MetaData(), Column("copy", String), Column("model", String), prefixes=["TEMPORARY"]
)


class _Evening(Exception):
    """Stops the replay."""


def traded_town(folder: Path) -> Town:
    """Return ten homes on the evening after their first day of quarter hours, with CO2 on their pages."""
    data = folder / "homes.csv"
    write_generated(data, homes=MODELS, first=FIRST, days=LOAD_DAYS + 3, slot_s=900)
    made = open_town(folder / "traded", data, days=2, tariff=str(EXAMPLE_TARIFF), most_homes=MODELS)

    def stop(event: Event, _: str) -> None:
        if event.at_s >= made.town.settings.slots_of(made.first).stop + EVENING_S:
            raise _Evening

    with suppress(_Evening):
        asyncio.run(replay(made, speed=0, on_duty=stop))
    return made.town


def large_town(small: Town, path: Path, urls: Mapping[str, str], *, homes: int, days: int) -> Town:
    """Return a town whose homes are copies of a small one's; `urls` is its section `[databases]`."""
    settings = (small.path / SETTINGS).read_text(encoding="utf-8").replace("# co2_g", "co2_g")
    settings += "\n[databases]\n" + "".join(f'{name} = "{url}"\n' for name, url in urls.items())
    (path / "keys").mkdir(parents=True)
    (path / SETTINGS).write_text(settings, encoding="utf-8")
    (path / small.settings.tariff).write_bytes((small.path / small.settings.tariff).read_bytes())
    town = Town(path)
    with closing(small.records()) as known:
        models = known.households()
    copies = {f"home{number + 1:04d}": models[number % MODELS] for number in range(MODELS, homes)}
    names = [{"copy": name, "model": model.home} for name, model in copies.items()]
    names += [{key: town.party(name) for key, name in row.items()} for row in names]
    for module, source_url, url, of_homes in (
        (
            records,
            small.records_url,
            town.records_url,
            (record_tables.plans, record_tables.readings, record_tables.statements),
        ),
        (views, small.views_url, town.views_url, (views.homes, views.trades, views.bills, views.movements)),
    ):
        source, target = (Database(each, migrations=module.MIGRATIONS) for each in (source_url, url))
        target.migrate()
        with closing(source), closing(target), source.reading() as old, target.writing() as new:
            for table in module.metadata.sorted_tables:
                if rows := [dict(row) for row in old.execute(select(table)).mappings()]:
                    new.execute(insert(table), rows)
            COPIES.create(new)
            new.execute(insert(COPIES), names)
            for table in of_homes:
                _add_days(new, table, days)
                _add_homes(new, table)
            if urls:
                new.exec_driver_sql("ANALYZE")  # as PostgreSQL does by itself in the course of a year
    with closing(town.records()) as kept:
        kept.put_households(replace(model, home=name, meter=name) for name, model in copies.items())
    return town


def _add_days(connection: Connection, table: Table, days: int) -> None:
    """Repeat the table's first day on so many days before it."""
    times = [name for name in DAY_IN if name in table.c]
    if not times:
        return
    rows = connection.execute(select(table)).mappings().all()
    if not rows:  # homes that only plan together have no firm trades
        return
    end = min(row[times[0]] for row in rows) + DAY_IN[times[0]]
    earlier = [
        {**row, **{name: row[name] - back * DAY_IN[name] for name in times}}
        for back in range(days, 0, -1)
        for row in rows
        if row[times[0]] < end
    ]
    connection.execute(insert(table), earlier)


def _add_homes(connection: Connection, table: Table) -> None:
    """Give each copy the rows of its model."""
    owner = table.c.home if "home" in table.c else table.c.party_id
    columns: list[ColumnElement[Any]] = [COPIES.c["copy"] if each is owner else each for each in table.c]
    connection.execute(
        insert(table).from_select(table.c.keys(), select(*columns).where(owner == COPIES.c.model))
    )
