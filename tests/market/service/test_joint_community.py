"""A joint community as clerks, families and an auditor see it: charters, bills, proofs and audits."""

import asyncio
import json
from contextlib import AsyncExitStack
from datetime import timedelta
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from chaincode.accounts.records import DebtLine
from chaincode.api import Int64Array
from market.billing.bills.proof import check_proof
from market.billing.bills.statement import audit, read_match
from market.billing.invoicing import partner_documents
from market.commands.bill.proof_report import _lines
from market.commands.market import charters, utilities
from market.households.household import Household
from market.office.documents.bill_proofs import prove_bills
from market.service.views import keeping_views
from market.users.user_accounts import Role
from network.ledger_options import LedgerOptions
from tests.calculations.joint_by_hand import net_debt
from tests.market.portal.conftest import hidden_fields
from tests.market.service import joint_homes
from tests.market.service.duties.joint_markets import CHARTER
from tests.market.service.town import FIRST, morning_after, start_s
from tests.market.service.two_markets import endpoint_at, signed_in, two_markets
from wattloom.cli import app

pytestmark = pytest.mark.long

NAMES, SECOND, THIRD = ("north", "east"), FIRST + timedelta(days=1), FIRST + timedelta(days=2)
METERS = {name: joint_homes.meters_of(name, FIRST) for name in NAMES}


async def open_markets(stack, path):
    tariffs = [joint_homes.TARIFF.format(*joint_homes.CENTS[name]) for name in NAMES]
    homes = [
        [Household(home=home, meter=f"AT{at}") for at, home in enumerate(joint_homes.homes_of(name))]
        for name in NAMES
    ]
    return await stack.enter_async_context(two_markets(path, tariffs, homes=homes))


@pytest.fixture
def valley(tmp_path):
    """Both markets on the day before their first; `run` awaits a call of theirs."""
    with asyncio.Runner() as runner:
        stack = AsyncExitStack()
        try:
            north, east = runner.run(open_markets(stack, tmp_path))
            with (
                patch.object(charters, "endpoint_of", lambda town: endpoint_at(town, east.clock)),
                patch.object(utilities, "endpoint_of", lambda town: endpoint_at(town, east.clock)),
                patch.object(LedgerOptions, "_simulation", lambda _: east.settings.ledger.gateways),
            ):
                yield SimpleNamespace(north=north, east=east, run=runner.run)
        finally:
            runner.run(stack.aclose())


def command(name, market, *options):
    return CliRunner().invoke(app, ["market", name, str(market.town.path), *map(str, options)])


def propose(market, *options):
    return command("propose-charter", market, "valley", "--with", "east", "--first-day", FIRST, *options)


def listed(market):
    return json.loads(command("charters", market, "--json").stdout)


def words(result):
    return " ".join(result.stdout.split())


def found_community(valley):
    propose(valley.north, "--write")
    command("sign-charter", valley.east, listed(valley.east)[0]["charter_id"], "--write")


def morning(valley, day):
    """Let both markets bill; return their notes."""

    async def bill(market):
        note = await morning_after(market, day)
        async with keeping_views(market) as keeper:
            await keeper.caught_up()
        return note

    return [valley.run(bill(each)) for each in (valley.north, valley.east)]


def share_first_day(valley):
    found_community(valley)
    for market in (valley.north, valley.east):
        joint_homes.deliver(market.town, FIRST, METERS[market.settings.organisation])
    morning(valley, FIRST)
    valley.run(valley.north.clock.wait_until(start_s(THIRD)))


def test_commands_show_the_terms_before_they_sign_and_a_member_can_leave(valley):
    north, east = valley.north, valley.east
    preview = propose(north, "--energy-price", "6,5", "--most-kw", "east=20")
    assert "owes the second 6.5 cents per kWh" in words(preview)
    assert "east 20 kW, north 1000 kW" in words(preview)
    assert "saving comes out of your margin" in words(preview)
    assert "you give up 14.5 to 20.5 cents" in words(preview)
    assert "at most 300 iterations or 600 seconds" in words(preview)
    assert "This includes estimates" in words(preview)
    assert "share nothing in a slot" in words(preview)
    assert "spot prices" not in words(preview)
    assert "too small" not in preview.stdout
    assert listed(north) == []

    assert "It waits for east" in propose(north, "--write").stdout
    [charter] = listed(east)
    short_id = charter["charter_id"][:12]
    assert "too small to hide a single home" in words(command("sign-charter", east, short_id))
    assert [listed(each)[0]["state"] for each in (north, east)] == ["waiting", "to-sign"]
    for _ in range(2):
        assert f"It begins on {FIRST}" in command("sign-charter", east, short_id, "--write").stdout

    valley.run(east.clock.wait_until(start_s(FIRST) + 13 * 3_600))
    assert f"would take no part from {THIRD} on" in command("leave-charter", east, short_id).stdout
    assert listed(east)[0]["left_on"] == {}
    command("leave-charter", east, short_id, "--write")
    assert f"In force since {FIRST}. east takes no part from {THIRD} on" in command("charters", north).stdout
    valley.run(east.clock.wait_until(start_s(THIRD)))
    assert listed(north)[0]["state"] == "ended"
    with east.records.change_log() as log:
        logged = [each.fields[0].after for each in log.entries() if each.subject == "charter"]
    assert sorted(logged) == ["charter-left", "charter-signed"]


def test_mistakes_in_a_charter_are_refused_with_their_remedy_and_nothing_is_signed(valley):
    for options, remedy in (
        (("--with", "eats"), "eats is no member of this ledger"),
        (("--with", "East"), "by their names on the ledger"),
        (("--first-day", "2.6.2024"), "such as 2027-03-01"),
        (("--first-day", "2024-06-01"), "must be after today"),
        (("--energy-price", "six"), "in cents per kWh"),
        (("--energy-price", "999999 ct"), "between 0 and"),
        (("--most-kw", "west=5"), "west, which is no member"),
        (("--most-kw", "0"), "between 1 and 100000 kW"),
    ):
        refused = propose(valley.north, *options, "--write")
        assert refused.exit_code == 2, refused.output
        assert remedy in refused.stderr, refused.output
    assert listed(valley.north) == []
    propose(valley.north, "--write")
    assert "copy its 12 characters" in command("sign-charter", valley.east, "0", "--write").stderr
    settings = valley.east.town.path / "market.toml"
    settings.write_text(settings.read_text().replace("slot_minutes = 60", "slot_minutes = 30"))
    refused = command("sign-charter", valley.east, listed(valley.north)[0]["charter_id"], "--write")
    assert "slot_minutes is 60 and yours is 30" in refused.stderr
    assert listed(valley.north)[0]["signed"] == ["north"]


def test_the_console_signs_exactly_the_previewed_terms_and_only_for_staff(valley):
    form = {
        "name": "valley",
        "partners": "east",
        "first_day": str(FIRST),
        "energy_price": "",
        "most_kw": "50",
    }
    with signed_in(valley.north) as browser:
        preview = browser.post("/console/charters/new", data=form)
        assert "saving comes out of your margin" in preview.text
        shown = hidden_fields(preview)["previewed"]
        changed = browser.post("/console/charters/new", data=form | {"previewed": shown, "most_kw": "51"})
        assert changed.status_code == 200
        assert listed(valley.north) == []
        assert browser.post("/console/charters/new", data=form | {"name": "<b>"}).status_code == 422
        assert browser.post("/console/charters/new", data=form | {"previewed": shown}).status_code == 303
    with signed_in(valley.east, Role.AUDITOR) as browser:
        assert "Sign this charter" not in browser.get("/console/charters").text
        assert browser.post(f"/console/charters/{shown}/sign").status_code == 403
    with signed_in(valley.east) as browser:
        assert "Sign this charter" in browser.get("/console/charters").text
        assert (
            "All members have signed"
            in browser.post(f"/console/charters/{shown}/sign", follow_redirects=True).text
        )
        browser.post(f"/console/charters/{shown}/leave")
        [charter] = browser.get("/console/charters.json").json["charters"]
        assert (charter["charter"]["state"], charter["charter"]["left_on"]) == ("ended", {"east": str(FIRST)})


def statements_of(market):
    return market.records.statements(start_s(FIRST), start_s(FIRST) + 1)


def test_a_family_sees_the_energy_from_other_utilities_and_proof_and_audit_cover_it(valley):
    def prove():
        own = [each for each in statements_of(east) if each.home == "home0"]
        return valley.run(asyncio.to_thread(prove_bills, east.town, endpoint_at(east.town, east.clock), own))

    def audited(market, statements=None):
        return valley.run(audit(market.member("auditor"), statements or statements_of(market)))

    share_first_day(valley)
    east, books = valley.east, joint_homes.Books()
    books.add_day(METERS, METERS)
    assert "lack the energy shared" in audited(east)[0].wrong[0]
    morning(valley, SECOND)
    with signed_in(east, Role.HOME, "home0") as browser:
        bill = browser.get(f"/money/day/{FIRST}.json").json
        assert "came from homes of other utilities" in browser.get(f"/money/day/{FIRST}").text
    assert bill["from_other_utilities_wh"] == pytest.approx(books.taken_wh["east", "home0"], abs=2)
    assert bill["total_nano"] == pytest.approx(books.charges["east", "home0"], abs=100)
    assert sum(line["amount_nano"] for line in bill["lines"]) == bill["total_nano"]
    proof = prove()
    result = check_proof(proof, valley.run(east.utility.describe()).genesis_hash)
    assert result.wrong == []
    assert dict(_lines(result))["joint rebate"] == str(FIRST)
    assert "corrected" not in dict(_lines(result))
    assert "corrected" in dict(_lines(replace(result, bills=[replace(result.bills[0], version=3)])))
    assert result.rebate_nano == bill["rebate_nano"]
    assert [each.wrong for each in audited(east)] == [[]] * len(METERS["east"])
    *others, last = statements_of(east)
    more = Int64Array(wh + 1_000 * (hour == 13) for hour, wh in enumerate(last.metered_wh))
    assert "is wrong by 1000 Wh" in audited(east, [*others, replace(last, metered_wh=more)])[0].wrong[-1]


def test_an_auditor_checks_a_markets_own_records_and_finds_a_rest_that_they_do_not_show(valley):
    def audited(*options):
        return CliRunner().invoke(app, ["bill", "audit", str(east.town.path), *options])

    share_first_day(valley)
    morning(valley, SECOND)
    east = valley.east
    right = audited("--period", "2024-06")
    assert (right.exit_code, right.stdout) == (0, f"{FIRST}: 4 of 4 bills are right\n")
    assert "not audited" in right.stderr
    last = statements_of(east)[-1]
    more = Int64Array(wh + 1_000 * (hour == 13) for hour, wh in enumerate(last.metered_wh))
    east.records.put_statements([replace(last, metered_wh=more)])
    wrong = audited("--period", str(FIRST))
    assert wrong.exit_code == 1
    assert "is wrong by 1000 Wh" in wrong.stdout
    assert "such as --period" in audited().stderr
    assert "has no daily bills in 2024-05" in audited("--period", "2024-05").stderr


def test_a_silent_meter_delays_the_offer_until_it_is_estimated_and_the_journal_says_so(valley):
    found_community(valley)
    joint_homes.deliver(valley.north.town, FIRST, METERS["north"])
    joint_homes.deliver(valley.east.town, FIRST, METERS["east"][:-1])
    _, east = morning(valley, FIRST)
    assert f"{FIRST}: sharing with other utilities waits for the bills of home3" in east
    for later in range(1, 5):
        morning(valley, FIRST + timedelta(days=later))
    with signed_in(valley.east, Role.HOME, "home3") as browser:
        assert browser.get(f"/money/day/{FIRST}.json").json["from_other_utilities_wh"] > 0
    # The other homes get their part with the invoice, because new sums would show them the estimate.
    statements = valley.east.records.statements(start_s(FIRST), start_s(FIRST) + 1)
    assert [each.home for each in statements if each.final_sums] == ["home0", "home1", "home2"]


def test_an_audit_accepts_a_pending_rebate_until_it_is_overdue(valley):
    share_first_day(valley)
    arguments = ["bill", "audit", str(valley.east.town.path), "--period", str(FIRST)]
    pending = CliRunner().invoke(app, arguments)
    assert pending.exit_code == 0
    assert "is pending" in pending.stdout
    valley.run(valley.east.clock.wait_until(start_s(SECOND) + 109 * 3_600))
    overdue = CliRunner().invoke(app, arguments)
    assert overdue.exit_code == 1
    assert "lack the energy shared" in overdue.stdout


def test_command_and_console_list_the_calculated_energy_and_debt_by_day_after_a_correction(valley):
    share_first_day(valley)
    corrected = METERS | {
        "north": [[max(wh, 0) for wh in row] for row in METERS["north"][:2]] + METERS["north"][2:]
    }
    joint_homes.deliver(valley.north.town, FIRST, corrected["north"])
    morning(valley, SECOND)
    books = joint_homes.Books()
    books.add_day(corrected, METERS)
    given_wh = sum(wh for (name, _), wh in books.given_wh.items() if name == "north")
    with signed_in(valley.north, Role.AUDITOR) as browser:
        [statement] = browser.get("/console/utilities.json").json["statements"]
        shared = statement["shared"]
        assert "Correction by north" in browser.get("/console/utilities").text
        assert (
            browser.get("/console/utilities.csv").text == command("utilities", valley.north, "--csv").stdout
        )
        assert browser.get("/console/utilities.csv?month=June").status_code == 400
    assert shared["delivered_nano"] == net_debt(books.debts, "east", "north")
    items = list(partner_documents._items([DebtLine(**line) for line in statement["lines"]]))
    assert sum(item.cents for item in items) == pytest.approx(shared["delivered_nano"] / 10**7, abs=1.5)
    assert partner_documents.PAYMENTS not in {item.name for item in items}  # it is energy or compensation
    assert shared["given_wh"] == pytest.approx(given_wh, abs=1)
    shown = words(command("utilities", valley.east))
    assert "amount (EUR)" in shown
    assert "by north" in shown
    assert command("utilities", valley.east, "--csv", "--json").exit_code == 2


def test_commands_warn_of_a_later_charter_cancel_it_and_protect_a_planned_day(valley):
    later_id = propose(valley.north, "--first-day", THIRD, "--write").stdout[:12]
    command("sign-charter", valley.east, later_id, "--write")
    proposal = propose(valley.north, "--write")
    assert f"{later_id}, which begins later. It ends your part in this one on {THIRD}" in words(proposal)
    command("sign-charter", valley.east, proposal.stdout[:12], "--write")
    command("leave-charter", valley.north, later_id, "--write")
    assert "Leave it too" in words(command("charters", valley.east))
    assert command("leave-charter", valley.east, later_id, "--write").exit_code == 0
    assert "begins later" not in words(command("charters", valley.east))
    valley.run(valley.east.clock.wait_until(start_s(THIRD) + 13 * 3_600))
    assert [charter["state"] for charter in listed(valley.east)] == ["ended", "in-force"]
    refused = propose(valley.north, "--first-day", THIRD + timedelta(days=1))
    assert "has already planned" in refused.stderr


def test_a_utility_with_a_coming_spot_tariff_is_warned_of_the_price_and_of_an_early_session(valley):
    tariff = valley.north.town.path / "tariff.yaml"
    text = tariff.read_text().replace("{cents_per_kwh: 7}", "{spot_factor: 1, cents_per_kwh: -1}")
    tariff.write_text(text + "spot: {prices: prices, fallback_cents_per_kwh: 10}\n")
    shown = words(propose(valley.north))
    assert "at -15 cents, you lose 21 cents" in shown
    assert "at today's tariff" not in shown
    assert "opens at 12:00, when your spot prices may not be known" in shown
    settings = valley.north.town.path / "market.toml"
    settings.write_text(settings.read_text().replace('session = "12:00"', 'session = "14:00"'))
    later = words(propose(valley.north))
    assert "opens 10 hours before" in later
    assert "may not be known" not in later


def test_a_market_with_another_currency_than_its_charter_offers_nothing(valley):
    for market in (valley.north, valley.east):
        valley.run(market.utility.submit("metering:sign_charter", replace(CHARTER, currency="CZK")))
    joint_homes.deliver(valley.east.town, FIRST, METERS["east"])
    note = valley.run(morning_after(valley.east, FIRST))
    assert "not shared with other utilities: the charter's currency is CZK and yours is EUR" in note
    assert valley.run(read_match(valley.east.utility, statements_of(valley.east)[0].period)) is None
