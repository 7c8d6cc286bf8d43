"""A treasurer's pages name members, lead to their forms, and follow Swiss usage in francs."""

# ruff: noqa: F811 - the fixtures are imported

import re
from datetime import date

import pytest
from flask import render_template_string
from markupsafe import Markup

from market.billing.bank.checks import FieldFault
from market.billing.customers import Customer
from market.households.household import Household
from market.portal.formats import money, unbroken_numbers
from market.portal.language import catalogue, gettext, translated
from market.service.health.files import check_customers
from market.service.health.moment import some_of
from market.translation import in_rappen, in_swiss_words
from tests.market.billing.bank.office import UTILITY
from tests.market.portal.treasurer import portal, staff  # noqa: F401 - fixtures
from wattloom.messages import Message, figure, joined, prefixed, year_and_month

GERMAN = {"Accept-Language": "de"}
ANNA = '<a href="/office/homes/home0001">Anna &lt;B&gt;</a>'


@pytest.fixture
def shown(portal, staff):
    """Return a message as the console shows it. Anna is a member, and home0005 lacks name and address."""
    homes = [Household(home="home0001", meter="CH1"), Household(home="home0005", meter="CH5")]
    portal.records.put_households(homes, customers={"home0001": Customer(name="Anna <B>")})

    def show(message):
        with staff:  # this keeps the request's context open
            staff.get("/office/invoices")
            return render_template_string("{{ message|for_clerks|with_remedy }}", message=message)

    return show


def test_a_warning_names_members_and_links_to_them_however_it_lists_their_homes(shown):
    assert shown(Message("%(home)s: has left", home="home0001")) == f"{ANNA}: has left"
    assert shown(Message("of %(homes)s", homes="home0001, gone")) == f"of {ANNA}, gone"
    assert shown(Message("of %(homes)s", homes=some_of(["home0001", "a"], 1))) == f"of {ANNA} and 1 more"
    subject = joined([year_and_month(date(2026, 10, 1)), "home0001"])
    assert shown(prefixed(subject, "lost")) == f"2026-10, {ANNA}: lost"
    assert shown(Message("%(file)s", file="home0001")) == "home0001"


def test_a_next_tenant_without_a_name_leads_to_the_form_and_to_no_file(portal, shown):
    (portal.town.path / "customers.yaml").write_text(UTILITY)
    check = check_customers(portal.town, portal.records, portal.records.households())
    assert shown(check.message) == (
        '<a href="/office/homes/home0005">New member at CH5</a>: '
        "without name and address, no invoice is written"
    )
    assert (check.task.page, check.task.arguments) == ("office.customer.show", {"name": "home0005"})


def test_a_payment_that_a_restore_holds_shows_no_inner_name_of_its_reason(shown):
    assert shown(FieldFault("restore", Message("it may be in a file")).message) == "it may be in a file"


def test_german_pages_in_francs_write_amounts_and_words_as_swiss_invoices_do(app):
    with app.test_request_context(headers=GERMAN):
        assert money(198_420_000_000).endswith("198.42")
        assert translated(figure(1_234.5, ",.1f")) == "1\N{RIGHT SINGLE QUOTATION MARK}234.5"
        assert gettext("Without VAT.") == "Ohne Mehrwertsteuer."
        assert gettext("My utility's people may open my pages").startswith("Meine Gemeinschaft")


@pytest.mark.parametrize(("language", "span"), [("de", "7 bis 27 Rp."), ("en", "7 to 27 Rp.")])
def test_prices_in_francs_are_in_rappen(app, language, span):
    with app.test_request_context(headers={"Accept-Language": language}):
        assert gettext("%(cents)s cents", cents=27) == "27 Rp."
        assert gettext("%(lowest)s to %(highest)s cents", lowest=7, highest=27) == span


def test_no_swiss_german_sentence_speaks_of_cents():
    sentences = [in_swiss_words(in_rappen(german)) for german in catalogue("de").values()]
    assert [each for each in sentences if re.search(r"\bCents?\b|Rp\.\.", each)] == []


def test_a_printed_number_stays_on_one_line_and_its_text_stays_escaped():
    assert unbroken_numbers("<RE-2026-0001>") == '&lt;<span class="unbroken">RE-2026-0001</span>&gt;'
    field = Markup('<input value="RE-2026-0001">')
    assert unbroken_numbers(field) == field
