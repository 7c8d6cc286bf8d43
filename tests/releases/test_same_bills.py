"""An upgrade changes no bill by itself.

Each stored market goes on for a month twice, by the real `market serve`: with the last release, and with
today's code. Both get the same meter files. No setting is touched but the ledger's port.

The service runs on five mornings only, and makes up for the days between. So it holds no further session:
better plans may move the community price, and that is no change of billing.

Releases up to 0.8.0 rounded half a cent of income towards zero, which was wrong. A new invoice with such an
amount pays one cent more; none of these has one.

Release 0.9.0 left a home its gain on energy that a late reading no longer showed, which was wrong too.
`test_late_corrections.py` compares those corrections.
"""

import json
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta
from xml.etree import ElementTree

import pytest

from market.town.agenda import Duty
from tests.market.at_home.harness import ROOT
from tests.market.replay.days import JUNE, write_days
from tests.pythons import python_for_releases
from tests.releases import looks
from tests.releases.installations import Installation, MarketServer, SharedClock
from tests.releases.shell import RELEASES, run, unpack
from wattloom.ports import free_address

HOMES = ("home0001", "home0002", "home0003")
JULY = datetime(2024, 7, 1, tzinfo=JUNE.tzinfo)
"""The stored markets have billed its first two days, and write its invoices on 2 August."""

MORNINGS = (4, 11, 18, 25, 33)
"""Days of July, counted on into August. A start opens seven days, so no day of July is missed."""

SILENT = {"h1": range(8, 11), "h2": range(22, 32)}
"""Days on which a meter tells nothing: one for a while, and one from then on."""

UNIQUE = ("MsgId", "PmtInfId", "CreDtTm")
"""What differs between any two files for the bank."""


def meter_files(folder, homes):
    """Return the text of the file that arrives before each morning; the first also corrects a day of June."""
    write_days(folder, days=32, homes=homes, start=JULY - timedelta(days=1))
    header, *rows = (folder / "homes.csv").read_text().split()
    files = {morning: [header] for morning in MORNINGS}
    for row in rows:
        at, meter, *_ = row.split(",")
        day = (datetime.fromisoformat(at) - JULY).days + 1
        if (day > 2 and day not in SILENT.get(meter, ())) or (day, meter) == (0, "h1"):
            files[next(morning for morning in MORNINGS if morning > day)].append(row)
    return {morning: "\n".join(lines) + "\n" for morning, lines in files.items()}


def for_the_bank(file):
    if file.suffix == ".json":
        return json.loads(file.read_text())
    found = ((each.tag.rpartition("}")[2], each.text) for each in ElementTree.parse(file).iter())
    return [f"{name} {text}" for name, text in found if text and text.strip() and name not in UNIQUE]


def go_on(source, folder, files):
    """Let the code in `source` run the market in a folder, and return all that it asks of homes and bank."""
    clock, town = SharedClock(folder), folder / "town"
    installation = Installation(source, clock, python_for_releases())  # both use the same NumPy
    settings = town / "market.toml"
    settings.write_text(settings.read_text().replace("127.0.0.1:7460", free_address()))
    for morning, text in files.items():
        (town / "readings" / f"until-{morning}.csv").write_text(text)
        due_s = int((JULY + timedelta(days=morning - 1, hours=8)).timestamp())
        clock.set(due_s + 60)
        with MarketServer(installation, "town") as service:
            service.until_duty(Duty.INVOICES if morning == MORNINGS[-1] else Duty.BILL, due_s)
            service.stop()
    asked = [
        f"market bills town --month {month} --home {home}"
        for month in ("2024-06", "2024-07")
        for home in HOMES
    ]
    bills = dict(zip(asked, installation.ask(*asked), strict=True))
    assert installation.loaded()
    return {
        "bills": bills,
        "invoices": [
            json.loads(each.read_text()) | {"format": "any"}
            for each in sorted(town.glob("invoices/issued/*.json"), key=lambda file: int(file.stem))
        ],
        "bank": {
            each.name: for_the_bank(each)
            for each in sorted(town.glob("invoices/bank/*"))
            if re.match("debits|transfers|owed", each.name)
        },
    }


@pytest.mark.long
@pytest.mark.parametrize(
    ("release", "part"),
    [*((name, "town") for name in RELEASES), ("8be2667", "peers"), ("9667574", "batches")],
)
def test_a_stored_market_bills_invoices_and_collects_as_under_the_last_release(
    release, part, last_release, tmp_path
):
    stored = unpack(f"{release}/stored.tar.xz", tmp_path, part) / part
    run("identity renew-tls", stored / "town/ledger/tls", "--authority", stored / "town/ledger/tls")
    homes = 6 if part == "batches" else 3
    files = meter_files(tmp_path / "measured", homes)
    folders = [shutil.copytree(stored, tmp_path / name) for name in ("before", "today")]
    with ThreadPoolExecutor() as pool:
        before, today = pool.map(go_on, (last_release, ROOT), folders, (files, files))

    assert list(looks.differences(before, today)) == []
    assert today["bank"].keys() == before["bank"].keys()
    july = [each for each in before["invoices"] if each["first"] == "2024-07-01"]
    estimated = [[day["day"][-2:] for day in each["days"] if day["estimated"]] for each in july]
    assert estimated[:3] == [[], *([f"{day:02d}" for day in days] for days in SILENT.values())]
    assert any(each["differences"] for each in july), "June is corrected"
    assert len(before["bills"]["market bills town --month 2024-07 --home home0003"]) == 31
    assert (
        f"InstdAmt {july[1]['payment']['due_cents'] / 100:.2f}"
        in before["bank"][f"debits-{homes + 1}-{2 * homes}.xml"]
    )
