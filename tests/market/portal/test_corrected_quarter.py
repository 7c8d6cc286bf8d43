"""A vZEV's quarter in German, with a corrected price and a move, before anything was printed or sent.

In each hour of three days, Ann draws 0.5 kWh, and Bob feeds in half of that.
"""

# ruff: noqa: F811 - the fixture `town` is imported

import asyncio
import re
from concurrent.futures import ThreadPoolExecutor
from datetime import date

import pytest
from msgspec.structs import replace

from market.billing.invoicing.documents import pdf_of, read_issued
from market.corrections.decisions.correcting_prices import plan_correction, save_correction
from market.office.changes.change_log import command_user
from market.office.documents.mailing import PostRoom
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.run import write_run
from market.office.invoice_runs.single_documents import DocumentService
from market.service.on_demand import answer_request
from market.tariffs.price_lines import INSIDE
from market.users.user_accounts import Role
from tests.market.billing.papers import lacking, read_pdf
from tests.market.portal.mail_server import mail_server
from tests.market.portal.price_forms import portal_of
from tests.market.service.on_demand_town import ANN, BOB, evening, hand_in, town  # noqa: F401 - fixture
from tests.market.service.town import start_s

pytestmark = pytest.mark.long

DAYS, TODAY = [date(2024, 11, 29), date(2024, 11, 30), date(2024, 12, 1)], date(2025, 1, 5)
GERMAN = {"Accept-Language": "de"}
CUSTOMERS = """\
utility:
  name: vZEV Sonnenweg
  address: [Seestrasse 12a, 8002 Zürich]
  iban: CH5800791123000889012
  invoice_prefix: RE
  credit_note_prefix: GS
homes:
  ann: {name: Ann, address: [Seestrasse 12, 8002 Zürich], language: de, email: ann@example.org}
  bob: {name: Bob, address: [Seestrasse 14, 8002 Zürich], language: de}
"""


@pytest.fixture
def portal(town):
    tariff = town.path / "tariff.yaml"
    tariff.write_text(tariff.read_text().replace("EUR", "CHF"))
    (town.path / "customers.yaml").write_text(CUSTOMERS)
    homes = [replace(home, since=DAYS[0], until=DAYS[-1]) for home in (ANN, BOB)]
    town.add_homes(homes, now_s=start_s(DAYS[0]))
    with portal_of(town, start_s(TODAY)) as made:
        DocumentService(town, made.records, TODAY).set_terms("ann", "quarter", 0, write=True)
        yield made


def write(town, days=()):
    """Bill and invoice; return Ann's newest document."""

    async def work():
        async with evening(town, TODAY) as market:
            for day in days:
                hand_in(market, day)
            await answer_request(market)
            now_s = int(market.clock.seconds())
            await write_run(
                InvoiceRunContext(town, market.records, market.utility, market.member("bank"), now_s)
            )

    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        thread.submit(asyncio.run, work()).result()
    return [each for each in read_issued(town.invoices) if each.home == "ann"][-1]


def test_only_the_last_amount_goes_out_with_a_qr_bill_and_the_pages_agree(town, portal, sign_in, tmp_path):
    staff, ann = sign_in("", Role.STAFF), sign_in("ann")
    first = write(town, DAYS)
    cells = {"price": f"{INSIDE.cell}:", "value": "16", "first": str(DAYS[0]), "last": ""}
    digest = plan_correction(town, portal.records, cells, TODAY).digest
    save_correction(town, portal.records, cells, TODAY, digest=digest, by=command_user())
    second = write(town)
    staff.post("/office/homes/ann/move", data={"last_day": str(DAYS[0]), "save": "1"})
    waiting = staff.get("/office/invoices", headers=GERMAN).text
    assert "Abzurechnende Tage: 2, vom 30.11.2024 bis 01.12.2024." in waiting
    last = write(town)

    # A day has 6 kWh from the grid at 28 Rappen, and 6 kWh from Bob at 18 Rappen, and later at 16.
    assert [each.headline_cents for each in (first, second, last)] == [3 * 276, 3 * 264, 264]
    files = [pdf_of(town.invoices, each) for each in (first, second, last)]
    stored = [file.read_bytes() for file in files]
    assert not lacking(
        read_pdf(stored[-1]),
        "Zeitraum 29.11.2024 Tarif",
        "im November 2024",
        "Der Betrag für diese Monate ist jetzt",
    )

    [batch] = staff.get("/office/mail.json").json["by_post"]
    printed = read_pdf(staff.get(f"/office/mail/{batch['name']}.pdf").data)
    assert not lacking(printed, *(each.printed_number for each in read_issued(town.invoices)))
    pointer = f"Was noch zu zahlen ist, steht auf der Rechnung {last.printed_number}."
    assert printed.count(pointer) == 2
    assert printed.count("Zahlteil") == 1
    assert read_pdf(stored[-1]) in printed

    (tmp_path / "mail").mkdir()
    with mail_server(town, tmp_path / "mail", invoices_from=TODAY) as inbox:
        list(PostRoom(town, portal.records, start_s(TODAY)).send())
    assert [pointer in mail.get_body().get_content() for mail in inbox] == [True, True, False]
    attached = [next(mail.iter_attachments()).get_content() for mail in inbox]
    assert ["Zahlteil" in read_pdf(pdf) for pdf in attached] == [False, False, True]
    assert [file.read_bytes() for file in files] == stored

    money = ann.get("/money", headers=GERMAN).text
    console = staff.get("/office/invoices", headers=GERMAN).text
    for page in (money, console):
        assert len(re.findall(r"Noch zu zahlen: CHF\s2\.64", page)) == 1
        assert f'<span class="unbroken">{last.printed_number}</span>' in page
    assert "Bezahlt" not in console
    for page in (money, ann.get("/money/account", headers=GERMAN).text):
        assert not re.findall(".{30}(?:MWST|Mehrwertsteuer)", page)
