"""The commands and the service of a market that bills by the official split, on a running clock."""

import asyncio
import json
from contextlib import closing, suppress
from dataclasses import replace
from datetime import date
from pathlib import Path

import pytest
from typer.testing import CliRunner

from market.billing.invoicing.months import days_of
from market.commands.market.main import app
from market.office.invoice_runs.run import clerks_run
from market.service.health.checks import town_checks
from market.service.hosting import SilentHouses
from market.service.serving import serve_market
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from tests.market.meter_files.splits.samples import community, report_csv
from tests.market.office.official import UTILITY
from tests.support.fixed_dates import FixedDay


def market(*arguments):
    return CliRunner().invoke(app, list(map(str, arguments)))


@pytest.mark.long
def test_the_service_imports_files_bills_nothing_by_itself_and_may_rest(tmp_path):
    FixedDay(date(2025, 5, 20)).call(run_march, tmp_path)


def run_march(folder):
    asyncio.run(import_and_bill(Path(folder), date(2025, 3, 1)))


async def import_and_bill(tmp_path, first):
    folder = tmp_path / "eeg"
    points = community(first, len(days_of(first)), consumers=(100,))
    assert market("init", folder, "--official-split").exit_code == 0
    settings = folder / "market.toml"
    settings.write_text(settings.read_text().replace(":7460", ":0").replace('= "quarter"', '= "month"'))
    tariff = folder / "tariff.yaml"
    tariff.write_text(tariff.read_text().replace("cents_per_kwh: 11", "cents_per_kwh: 12"))
    (folder / "customers.yaml").write_text(UTILITY)
    rows = "".join(f"{each.id},{each.direction},{first},{each.name}\n" for each in points)
    (members := tmp_path / "members.csv").write_text(f"Zählpunkt,Energierichtung,Beginn,Name\n{rows}")
    imported = market("import-homes", folder, members, "--write")
    assert imported.exit_code == 0
    assert points[0].id in imported.stdout
    assert "bills by the official split" in market("add-home", folder, "ann").output
    (folder / "readings/report.csv").write_text(report_csv(points))
    town, told = Town(folder), asyncio.Queue()
    service = asyncio.create_task(serve_market(town, SilentHouses(), metrics_port=None, tell=told.put_nowait))
    try:
        ledger = replace(endpoint_of(town), addresses=[(await told.get()).split()[-1]])
        while not (folder / "readings/done/report.csv").exists():
            assert not service.done()
            await asyncio.sleep(0.05)
        assert not list(town.invoices.rglob("*.pdf"))
        with closing(town.records()) as records:
            run = await clerks_run(town, records, ledger, is_preview=False)
    finally:
        service.cancel()
        with suppress(asyncio.CancelledError):
            await service
    cents = [
        (sum(each.shared) * price + 500_000) // 10**6 for each, price in zip(points, (12, -9), strict=True)
    ]
    assert [each.asked_cents for each in run.invoices] == cents
    assert json.loads(market("readings", folder, "--json").stdout)["months"][0]["is_ready"]
    assert f"{sum(points[0].shared) // 10**6}." in market("readings", folder).stdout
    states = {each.key: each.state.value for each in town_checks(town)}
    assert states["market.service"] == states["market.tariff"] == states["market.views"] == "ok"


def test_a_tariff_of_zeros_is_not_taken_without_a_word(tmp_path):
    (tariff := tmp_path / "zero.yaml").write_text(
        "name: Zero\nsource: none\ncurrency: EUR\ntime_zone: Europe/Vienna\nvalid_from: 2020-01-01\n"
        "vat_percent: 0\ncharges: [{name: Energy, part: energy, energy_from: utility, cents_per_kwh: 0}]\n"
    )
    assert "--official-split" in market("init", tmp_path / "town", "--tariff", tariff).output
    [check] = [each for each in town_checks(Town(tmp_path / "town")) if each.key == "market.tariff"]
    assert check.state.value == "warning"
    assert "no day is opened" in str(check.sentence)
