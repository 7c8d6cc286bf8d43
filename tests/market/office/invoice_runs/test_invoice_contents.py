"""The PDF that a running market writes has the home's meters, its estimates and a producer's VAT."""

from datetime import date

import pytest

from market.households.household import FormerMeter, Household
from market.office.invoice_runs.report import last_run
from tests.market.billing.papers import read_pdf
from tests.market.service.duties.invoiced_month import CUSTOMERS, DAYS, invoices_of
from tests.market.service.duties.spot_market import at
from tests.market.service.town import make_town, morning_after, opened, write_readings


@pytest.mark.long
async def test_a_producer_with_a_new_meter_and_a_silent_neighbour_get_complete_invoices(tmp_path):
    days = {"since": DAYS[0], "until": DAYS[-1]}
    former = (FormerMeter(meter="OLD2", until_s=at(DAYS[1], 0)),)
    homes = [
        Household(home="ann", meter="AT1", **days),
        Household(home="bob", meter="AT2", former_meters=former, **days),
    ]
    town = make_town(tmp_path / "town", homes)
    producer = "{name: 王秀英, address: [Farm 1], language: de, owes_vat: true, vat_id: ATU13585627}"
    (town.path / "customers.yaml").write_text(CUSTOMERS.replace("{name: Bob Maier}", producer))
    async with opened(town) as market:
        for day, meter in zip(DAYS, ("OLD2", "AT2", "AT2"), strict=True):
            rows = [f"{day}T{hour:02d}:00+01:00,{meter},0,2" for hour in range(24)]
            (town.inbox / f"bob-{day}.csv").write_text(
                "\n".join(["slot_start,home_id,load_kwh,pv_kwh", *rows])
            )
            if day != DAYS[-1]:
                write_readings(town.inbox / f"{day}.csv", day, meters=["AT1"])
            await morning_after(market, day)
        await morning_after(market, date(2024, 6, 8))
        await invoices_of(market, date(2024, 7, 5))
    assert "`vat_id` under `utility`" in last_run(town).warnings[0]
    assert next(iter(last_run(town).messages.values())).remedy.page == "office.community.show"
    ann, bob = (read_pdf(file.read_bytes()) for file in sorted(town.path.glob("invoices/2024-06/*.pdf")))
    assert f"Estimated, because readings are missing: {DAYS[-1].day} June 2024" in ann
    assert "Mandate reference: M-1" in ann
    for part in ("王秀英", "Gutschrift", "OLD2", "AT2", "Einspeisung laut Zähler 144,000 kWh"):
        assert part in bob
