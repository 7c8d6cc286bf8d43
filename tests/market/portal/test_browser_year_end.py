"""On 5 January, a vZEV's treasurer bills the fourth quarter and closes the year, all in the browser."""

import re
import subprocess
import zipfile
from contextlib import closing
from datetime import date
from decimal import Decimal

import pytest

from tests.docs.clerk import Clerk
from tests.market.portal.browsers import DESKTOP, running_chromium
from tests.market.portal.set_up_forms import FORMS
from tests.market.portal.year_end_by_hand import DAYS, DRAWN_WH, FED_IN_WH, FIRST, quarter_cents
from tests.support.fixed_dates import FixedDay
from tests.support.needs import poppler

FORM = FORMS["vzev"] | {"energy_cents": "27.35", "inside_cents": "20", "fee": "2.50", "vat_percent": "8.1 %"}
METERS = {**{name: (wh, 0) for name, wh in DRAWN_WH.items()}, "Rita": (0, FED_IN_WH)}


def write_files(folder):
    members = [
        f"{at + 101};CH{at};{FIRST};{name};Seestrasse 1;8002;Zürich;en" for at, name in enumerate(METERS)
    ]
    heading = "Mitgliedsnummer;Messpunkt;Beginn;Name;Strasse;PLZ;Ort;Sprache"
    (folder / "members.csv").write_text("\n".join([heading, *members, ""]), "utf-8")
    rows = [
        f"{day}T{quarter // 4:02}:{quarter % 4 * 15:02}+01:00,CH{at},{drawn / 1000},{fed_in / 1000}"
        for at, (drawn, fed_in) in enumerate(METERS.values())
        for day in DAYS
        for quarter in range(96)
    ]
    (folder / "values.csv").write_text("\n".join(["slot_start,home_id,import_kwh,export_kwh", *rows, ""]))


def set_up(clerk):
    clerk.run(["wattloom", "market", "start", "vzev"])
    clerk.do("Follow the link, and open **Switzerland: vZEV or ZEV**.")
    for name, text in (FORM | {"first": "2025-01-01", "vat_id": "CHE-116.281.710 MWST"}).items():
        clerk.tab.locator(f"[name={name}]").fill(text)
    clerk.do("Press **Create the community**. *Your recovery code*")
    clerk.do("Open **I have the code on paper**, and enter it as **Recovery code**.")
    clerk.do("Press **Confirm the code**. *Sign in*")
    clerk.do(f"Enter `{FORM['account']}` as **Name** and `{FORM['password']}` as **Password**.")
    clerk.do("Press **Sign in**. *Before the first invoices* Open **Import your members**.")
    clerk.tab.locator("[type=file]").set_input_files(clerk.folder / "members.csv")
    clerk.do("Press **Preview**, then **Import**.")


def texts_in(archive):
    """Return the text of each PDF in a ZIP file, by member."""
    texts, command = {}, [poppler("pdftotext"), "-layout", "-", "-"]
    with zipfile.ZipFile(archive) as pdfs:
        for pdf in map(pdfs.read, pdfs.namelist()):
            text = subprocess.run(command, input=pdf, capture_output=True, check=True).stdout.decode()
            texts.setdefault(re.search(r"(\w+) +Member no\.", text)[1], []).append(text)
    return texts


def write_invoices(clerk):
    clerk.do("Open **Invoices**, tick **Date the invoices 31 Dec 2025**, and press **Preview**.")
    clerk.do("*bookkeeping of December* Press **Write the invoices**. *Last run*")
    clerk.do("Into `.`, download **Download their PDFs (ZIP)**.")
    return texts_in(clerk.folder / "invoices.zip")


def cents_after(label, texts):
    amount = re.compile(rf"^.*?(?:{label}) +(-?\d+\.\d\d)(?: CHF)?$", re.MULTILINE)
    return {name: 100 * sum(map(Decimal, amount.findall("".join(own)))) for name, own in texts.items()}


@pytest.mark.long
def test_a_fourth_quarter_with_new_prices_a_common_meter_and_a_correction(tmp_path):
    write_files(tmp_path)
    with (
        running_chromium() as browser,
        closing(Clerk(browser.new_page(**DESKTOP), tmp_path, FixedDay(date(2026, 1, 5)))) as clerk,
    ):
        set_up(clerk)
        clerk.do(
            "Open **Prices**. Enter `25` as **Price of energy from the grid**, `2026-01-01` as **First day**,"
        )
        clerk.do("and enter `17 Rp.` as **Price of the community's own energy**. Press **Save**. *are saved*")
        clerk.do(
            "Open **Members**, then **Common and further meters**. Select `Treppenhaus, CH2` as **Meter**."
        )
        clerk.do(
            "Press **Enter the weights**. Enter `82,5` as **Anna** and `61` as **Beat**. Press **Save**."
        )
        clerk.do("Open **Readings**, choose `values.csv` as **Meter file**, and press **Import**.")
        clerk.do("Open **Invoices**, and press **Share and bill these days**. *A preview shows what is due*")
        invoiced = r"^Total|^Billed so far \(.*\)"
        assert cents_after(invoiced, write_invoices(clerk)) == quarter_cents("27.35", "20")

        clerk.do("Open **Prices**, then **Correct a billed price**. Enter `16.919` as **Right value**.")
        clerk.do(f"Enter `{FIRST}` as **First day** and `2025-12-31` as **Last day**.")
        clerk.do("Press **Preview**, then **Correct the price**. *The price is corrected.*")
        documents, expected = write_invoices(clerk), quarter_cents("27.35", "16.919")
        assert cents_after(invoiced, documents) == expected

        clerk.do(
            "Open **Bank**, enter `2025` as **Booking year**, and press **Show the year**. *to the cent*"
        )
        clerk.do("Into `.`, download **Yearly statements of all customers (ZIP)**.")
        statements = texts_in(tmp_path / "statements-2025.zip")
        owed = cents_after("31 Dec 2025 +Balance", statements)
        credited = cents_after("31 Dec 2025 +Balance in your favour", statements)
        assert {name: owed[name] - credited[name] for name in statements} == expected

        clerk.do(
            f"Open **Overview**, then **Make a backup**. Enter `{FORM['password']}` as **Your password**."
        )
        with clerk.tab.expect_download() as coming:
            clerk.do("Press **Download a backup**.")
        coming.value.save_as(tmp_path / "backup.tar.gz")
        clerk.run(["wattloom", "market", "verify-backup", "backup.tar.gz"])
    assert "error" not in clerk.log.read_text("utf-8")
    for correction, invoice in documents.values():
        for text in (invoice, correction):
            assert re.search(
                r"Date +31 December 2025.*Written on +5 January 2026.*RE-2025-000", text, re.DOTALL
            )
    assert "Still to pay" in documents["Anna"][0]
    assert cents_after("^Balance", {"Anna": documents["Anna"][:1]}) == {"Anna": expected["Anna"]}
