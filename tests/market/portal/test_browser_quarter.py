"""A treasurer's first quarter on the small install, with every change made in a form."""

import re
import subprocess
import zipfile
from contextlib import closing
from decimal import Decimal

import pytest

from tests.docs.clerk import Clerk
from tests.market.meter_files.splits.samples import point_id, write_workbook
from tests.market.portal.browsers import DESKTOP, running_chromium
from tests.market.portal.quarter_by_hand import (
    CORRECTED_FROM,
    LEAVES,
    MEMBERS,
    MONTHS,
    TODAY,
    by_hand,
    operators_values,
)
from tests.market.portal.set_up_forms import FORMS
from tests.support.fixed_dates import FixedDay
from tests.support.needs import poppler


def set_up(clerk):
    clerk.run(["wattloom", "market", "start", "eeg"])
    clerk.do("Follow the link, and open **Austria: EEG, BEG or GEA**.")
    form = FORMS["at"] | {"first": str(MONTHS[0])}
    clerk.tab.locator("[name=vat_treatment]").select_option(form.pop("vat_treatment"))
    for name, text in form.items():
        clerk.tab.locator(f"[name={name}]").fill(text)
    clerk.do("Press **Create the community**. *Your recovery code*")
    clerk.do("Open **I have the code on paper**, and enter it as **Recovery code**.")
    clerk.do("Press **Confirm the code**. *Sign in*")
    clerk.do(f"Enter `{form['account']}` as **Name** and `{form['password']}` as **Password**.")
    clerk.do("Press **Sign in**. *Before the first invoices*")


def add_member(clerk, name):
    number = list(MEMBERS).index(name) + 1
    clerk.do(f"Open **Members**, then **Add a member**. Enter `{point_id(number)}` as **Metering point**.")
    clerk.do(f"Enter `{MEMBERS[name][0]}` as **First day** and `{name}` as **Name**.")
    clerk.do(f"Enter `Gasse {number}, 4020 Linz` as **Postal address**.")
    clerk.tab.locator("[name=direction]").select_option("generation" if name == "Paul" else "consumption")
    clerk.tab.locator("[name=language]").select_option("en")
    clerk.do("Press **Preview**. *What would change* Press **Save**. *is saved*")


def end_bernds_membership(clerk):
    clerk.do("Open **Members**, then **Bernd**, then **End the membership**.")
    form = clerk.tab.locator("#leave")
    form.get_by_label("Last day").fill(str(LEAVES))
    form.get_by_role("button", name="Preview").click()
    clerk.do("*What would change* Press **Save**. *is saved*")


def give_anna_a_second_tariff(clerk):
    clerk.do("Open **Prices**, then **Add a tariff**. Enter `Sozial` as **Name of the tariff**.")
    clerk.do("Enter `7,25` as **Price of received energy**, and press **Preview**.")
    clerk.do("Press **Save these prices**. *The prices are saved.* Tick **Anna**.")
    clerk.do(f"Enter `{MONTHS[1]}` as **This tariff from the first of a month**.")
    clerk.tab.locator("#members").get_by_role("button", name="Preview").click()
    clerk.do("*What would change* Press **Save**.")


def correct_the_price(clerk, cents):
    clerk.do("Open **Prices**, then **Correct a billed price**.")
    clerk.do(f"Enter `{cents}` as **Right value** and `{CORRECTED_FROM}` as **First day**.")
    clerk.do("Press **Preview**, then **Correct the price**. *The price is corrected.*")


def write_invoices(clerk):
    """Write what is due; return the text of all PDFs so far, by member."""
    clerk.do("Open **Invoices**, and press **Preview**. *Nothing is written yet.*")
    clerk.do("Press **Write the invoices**. *Last run* Into `.`, download **Download their PDFs (ZIP)**.")
    texts, command = {name: [] for name in MEMBERS}, [poppler("pdftotext"), "-layout", "-", "-"]
    with zipfile.ZipFile(clerk.folder / "invoices.zip") as archive:
        for pdf in map(archive.read, archive.namelist()):
            text = subprocess.run(command, input=pdf, capture_output=True, check=True).stdout.decode()
            texts[re.search(r"(\w+) +Member no\.", text)[1]].append(text)
    return texts


def invoiced_cents(texts):
    """Add up each member's PDFs. A correction states its month's total, less what was billed so far."""
    amount = re.compile(r"^(?:Total|Billed so far \(.*\)) +(-?\d+\.\d\d)", re.MULTILINE)
    return {name: 100 * sum(map(Decimal, amount.findall("".join(own)))) for name, own in texts.items()}


@pytest.mark.long
def test_a_quarter_with_a_joiner_a_leaver_a_second_tariff_and_a_corrected_price(tmp_path):
    write_workbook(tmp_path / "report.xlsx", points := operators_values())
    with (
        running_chromium() as browser,
        closing(Clerk(browser.new_page(**DESKTOP), tmp_path, FixedDay(TODAY))) as clerk,
    ):
        set_up(clerk)
        for name in MEMBERS:
            add_member(clerk, name)
        end_bernds_membership(clerk)
        give_anna_a_second_tariff(clerk)
        clerk.do("Open **Readings**, choose `report.xlsx` as **Meter file**, and press **Import**.")
        clerk.see("report.xlsx is imported")
        first = write_invoices(clerk)
        assert invoiced_cents(first) == by_hand(points, "12.5")

        correct_the_price(clerk, "10,375")
        corrected = write_invoices(clerk)
        assert invoiced_cents(corrected) == by_hand(points, "10.375")
        assert [len(each) - 1 for each in corrected.values()] == [1, 1, 1, 0], "one for each changed invoice"
        clerk.run(["wattloom", "market", "backup", "eeg", "--to", "."])
    assert len(list(tmp_path.glob("*.tar.gz.age"))) == 1
    assert "error" not in clerk.log.read_text("utf-8")
    assert re.search(r"Tariff +(.*)", first["Anna"][0])[1] == "Tarif der Gemeinschaft, Sozial"
