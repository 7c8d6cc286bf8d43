"""The treasurers' tutorials in a real browser; invoices must equal a calculation from the sample files."""

import re
import shlex
import shutil
import subprocess
import zipfile
from contextlib import closing
from datetime import date
from decimal import Decimal
from pathlib import Path
from types import SimpleNamespace
from xml.etree import ElementTree
from zoneinfo import ZoneInfo

import pytest
from python_calamine import CalamineWorkbook

from market.billing.bank.items import open_items
from market.billing.customers import Language
from market.billing.invoicing.months import months_later
from market.billing.wording import Wording
from market.local_time import SlotCalendar
from market.portal.language import catalogue
from market.service.health.checks import town_checks
from market.simulation.replay.practice import samples
from market.storage.folder import Town
from tests.docs import recount
from tests.docs.clerk import GERMAN, PART, WORD, Clerk
from tests.docs.pages import ROOT
from tests.market.portal.browsers import DESKTOP, running_chromium
from tests.support.fixed_dates import FixedDay
from tests.support.needs import poppler

HOMES = [f"home000{number}" for number in (1, 2, 3, 4)]

NEW_YEAR, AFTER_EASTER = date(2026, 1, 1), date(2026, 4, 7)
"""Days on which the tutorials are followed. In the quarter before each of them, the clocks have changed."""


def tutorial(name):
    return (ROOT / "docs" / "tutorials" / f"{name}.md").read_text("utf-8")


def require_healthy(folder):
    complaints = [each for each in town_checks(Town(Path(folder))) if each.state != "ok"]
    assert not [each for each in complaints if each.name != "disk"], complaints


def restore_on_a_new_computer(text, clerk, market):
    """Restore the tutorial's backup by its last command, with nothing but the file and the printed code."""
    _, *words = shlex.split(re.search(r"```bash\n(.*)", text)[1])
    (computer := clerk.folder / "new" / "computer").mkdir(parents=True)
    [backup] = clerk.folder.glob("*.tar.gz.age")
    shutil.copy(backup, computer / words[2])
    command = [*clerk.wattloom, *words]
    assert subprocess.run(command, cwd=computer, input=b"", capture_output=True).returncode == 2
    done = subprocess.run(command, cwd=computer, input=clerk.recovery_code, capture_output=True, text=True)
    assert done.stdout.endswith(f"then start: wattloom market start {market}\n"), done.stderr
    assert "the next invoice has the number 5" in done.stdout
    return Town(computer / market)


def follow(text, folder, market, locale, today):
    """Follow a tutorial on a day; all invoices must then be paid, and no check may complain.

    Returns the cents that each home was invoiced.
    """
    clock = FixedDay(today)
    with (
        running_chromium() as browser,
        closing(Clerk(browser.new_page(**DESKTOP | {"locale": locale}), folder, clock)) as clerk,
    ):
        clerk.follow(text)
    town = Town(folder / market)
    assert "error" not in clerk.log.read_text("utf-8")
    clock.call(require_healthy, town.path)
    assert [each.open_cents for home in HOMES for each in open_items(town.invoices, home)] == [0] * 4
    restored = restore_on_a_new_computer(text, clerk, market)
    assert open_items(restored.invoices) == open_items(town.invoices)
    header = re.search(r"```text\n(.*)", text)[1]
    assert (folder / f"{market}-samples" / "members.csv").read_text("utf-8-sig").splitlines()[0] == header
    return {home: cents for home, cents, _ in recount.read_invoices(town.invoices / "issued").values()}


def pdf_text(town, home):
    [file] = town.glob(f"invoices/*/{home}-*.pdf")
    return subprocess.run(
        [poppler("pdftotext"), file, "-"], capture_output=True, text=True, check=True
    ).stdout


@pytest.mark.long
def test_an_austrian_treasurer_gets_from_the_workbook_to_a_booked_statement_in_german(tmp_path):
    invoiced = follow(tutorial("austria.de"), tmp_path, "eeg", "de-AT", NEW_YEAR)
    sheet = CalamineWorkbook.from_path(tmp_path / "eeg-samples" / "report.xlsx").get_sheet_by_index(0)
    _, points, _, _, _, titles, *rows = sheet.to_python()
    cents, prices = dict.fromkeys(HOMES, 300), {"Eigendeckung": 12, "Erzeugung": -9, "Restüberschuss": 9}
    for at, title in enumerate(titles):
        if price := prices.get(title.partition(" ")[0]):
            cents[f"home000{points[at][-1]}"] += price * sum(row[at] for row in rows)
    assert invoiced == pytest.approx(cents, abs=3)  # each line of each month is rounded
    assert invoiced["home0001"] < 0 < 1_000 < invoiced["home0004"]
    assert "Mitgliedsbeitrag" in (text := pdf_text(tmp_path / "eeg", "home0002"))
    assert re.search(r"Rechnung.*RE-\d{4}-000", text, re.DOTALL)
    assert "Kleinunternehm" in text


@pytest.mark.long
def test_a_swiss_treasurer_gets_from_a_quarter_of_sdat_files_to_a_booked_statement(tmp_path):
    invoiced = follow(tutorial("switzerland"), tmp_path, "vzev", "en-GB", AFTER_EASTER)
    cents = dict.fromkeys(HOMES, Decimal(600))
    with zipfile.ZipFile(tmp_path / "vzev-samples" / "sdat.zip") as archive:
        days = [ElementTree.fromstring(archive.read(name)) for name in archive.namelist()]
    for day in days:
        series = [
            [Decimal(e.text) for e in one.iterfind(".//{*}Volume")] for one in day.iterfind("{*}MeteringData")
        ]
        for *used, given in zip(*series, strict=True):
            shared = min(sum(used), given)
            cents["home0001"] -= 20 * shared + 7 * (given - shared)
            for home, kwh in zip(HOMES, used, strict=True):
                cents[home] += 27 * kwh - (27 - 20) * shared * kwh / sum(used)
    assert len(days) >= 90
    assert invoiced == pytest.approx({home: float(each) for home, each in cents.items()}, abs=6)  # whole Wh
    assert "Zahlteil" in pdf_text(tmp_path / "vzev", "home0002")


@pytest.mark.parametrize("month", [1, 4, 7, 10])
def test_anna_gets_a_payout_from_the_samples_of_any_quarter(month):
    """The tutorials name the bank file with her payout, so every quarter must make it."""
    first = date(2026, month, 1)
    calendar = SlotCalendar(ZoneInfo("Europe/Zurich"), 900)
    slots = range(calendar.slots_of(first).start, calendar.slots_of(months_later(first, 3)).start, 900)
    anna, *_, roof = samples._series(SimpleNamespace(settings=calendar), slots)
    drawn, given, shared = (sum(wh) / 1_000 for wh in (anna.metered_wh, roof.metered_wh, roof.shared_wh))
    swiss_cents = 600 + 27 * drawn - 20 * shared - 7 * (given - shared)
    austrian_cents = 300 - 9 * shared
    assert max(swiss_cents, austrian_cents) < -1_000


def actions(text):
    """Yield a tutorial's commands, and of its steps each verb with what it uses, types or expects."""
    for part in PART.finditer(text):
        yield "block", part["block"] or ""
        verb = ""
        for word in WORD.finditer(part["step"] or ""):
            verb = (word["verb"] or verb).lower()
            if not word["verb"]:
                yield (GERMAN.get(verb, verb) if word["bold"] else word.lastgroup), word[word.lastgroup]


def test_the_english_tutorial_for_austria_has_the_german_steps_in_the_consoles_english():
    german = catalogue("de")
    for (kind, english), found in zip(
        actions(tutorial("austria")), actions(tutorial("austria.de")), strict=True
    ):
        assert kind == found[0]
        if kind == "typed" and english.startswith("Austria: "):
            assert Wording(Language.GERMAN, "").say(english) == found[1]
        elif kind in ("block", "typed") or english == "IBAN" or english.endswith(".xml"):
            assert english == found[1]
        elif kind == "shown":  # it may be the first sentence of a longer text
            assert any(a.startswith(english) and b.startswith(found[1]) for a, b in german.items()), english
        else:
            assert german[english] == found[1]
