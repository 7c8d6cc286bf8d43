"""An agent at home finds false bills, and raises no alarm over true ones."""

import asyncio
import json
import re
import shutil
from pathlib import Path
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from market.agents import pairing
from market.agents.wording import as_english
from market.home_app.checks import checker, evidence
from market.home_app.checks.results import LINEAGE, Outcome
from market.home_app.folder import HomeFolder
from market.home_app.link import MarketLink
from market.home_app.page.app import unguarded_page
from market.home_app.run import HomeProcess
from market.home_app.settings import HomeError
from market.home_app.status import in_words, status_of
from market.home_app.store import HANDED_OVER
from market.households.readings import Reading, Source
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from market.tariffs.invoice_share import InvoiceShare
from network.client import ProofRefused
from network.proofs import Handover, Lineage
from tests.market.home_app.checks.rig import DAYS, running
from tests.market.moving import successor_of, with_gateways
from tests.market.service.duties.priced_days import spot
from tests.market.service.duties.spot_market import publish
from tests.market.service.town import OPENS, bill_of, make_town, morning_after, start_s
from wattloom import cli

FIRST, SECOND, THIRD = DAYS[:3]
BILLED_S = start_s(THIRD) + 9 * 3_600
ALL_CHECKED = {FIRST: Outcome.CHECKED, SECOND: Outcome.CHECKED}


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    """A market that has billed two days, and the folders of two agents that have not asked for bills yet."""
    folder = tmp_path_factory.mktemp("made")

    async def make():
        town = make_town(folder / "town")
        async with running(town, ReplayClock(start_s(OPENS) + 3_600)) as rig:
            await rig.bill(FIRST)
            await rig.bill(SECOND, kwh="0.6")
            for home in ("ann", "bob"):
                await rig.pair(home, folder / home)

    asyncio.run(make())
    return folder


@pytest.fixture
def folder(made, tmp_path, monkeypatch):
    monkeypatch.setattr(checker, "CATCH_UP_S", 0)
    return shutil.copytree(made, tmp_path / "copy")


@pytest.fixture
def ann(folder):
    return folder / "ann"


@pytest.fixture
async def rig(folder):
    async with running(Town(folder / "town"), ReplayClock(BILLED_S)) as rig:
        yield rig


def of_bills(change):
    return lambda route, answer: change(answer) if route == pairing.BILLS else None


def of_first_day(change):
    return of_bills(lambda answer: [change(day) for day in answer["days"] if day["day"] == str(FIRST)])


def halve(day):
    day["total_nano"] = [nano // 2 for nano in day["total_nano"]]


def without_proofs(answer):
    answer.pop("proofs", None)


def as_release_0_9(route, answer):
    answer.pop("proofs" if route == pairing.BILLS else "genesis_hash", None)


async def amount_of(rig, day):
    return f"{(await bill_of(rig.market, 'ann', day)).amount_nano / 1e9:.2f} EUR"


async def test_true_bills_are_checked_and_the_status_shows_the_hash(rig, ann):
    report = await rig.report(ann)
    assert report.days == ALL_CHECKED
    assert report.faults == []
    status = status_of(HomeFolder(ann))
    assert in_words(status)["bills checked"] == "2 of 2, against the ledger"
    assert in_words(status)["genesis hash"] == rig.market.town.ledger().genesis().hash.hex()
    assert all(day["on_invoice"] for day in (await rig.answer(ann))["days"])


async def test_a_halved_bill_is_a_fault_with_both_amounts_and_evidence_that_anybody_can_check(rig, ann):
    billed_nano = (await bill_of(rig.market, "ann", FIRST)).amount_nano
    report = await rig.report(ann, of_first_day(halve))
    [fault] = as_english(report.faults)
    amounts = (
        f"the portal shows {billed_nano / 2e9:.2f} EUR, and the ledger bills {billed_nano / 1e9:.2f} EUR"
    )
    assert fault.startswith(f"the bill for {FIRST} is wrong: {amounts}")
    assert report.days == ALL_CHECKED | {FIRST: Outcome.WRONG}
    [file] = (ann / "evidence").glob("*-portal-proof.json")
    assert file.name in fault
    checked = CliRunner().invoke(cli.app, ["bill", "check", str(file), "--genesis", report.genesis_hash])
    assert checked.exit_code == 1
    assert f"the bills make {billed_nano}" in " ".join(checked.output.split())

    assert (await rig.report(ann)).faults == []  # the portal has sent the true bill
    assert file.exists()


def shift(row):
    def change(day):
        day[row][0] += 1
        day[row][1] -= 1

    return change


ALTERED = {
    "amounts of single slots": shift("total_nano"),
    "energy": shift("metered_wh"),
    "peak charge": lambda day: day.update(peak_wh=[1] * 24),
    "rebate": shift("rebate_nano"),
    "tariff alone": lambda day: day.update(tariff_nano=day["tariff_nano"] * 2),
    "services to the grid": lambda day: day.update(services_nano=-(10**9)),
    "with VAT": lambda day: day["on_invoice"].update(total_nano=1),
    "which begins at": lambda day: day.update(start_s=day["start_s"] + 3_600),
}


async def test_each_altered_figure_is_found_although_the_total_is_true(rig, ann):
    for words, change in ALTERED.items():
        [fault] = as_english((await rig.report(ann, of_first_day(change))).faults)
        assert words in fault


async def test_another_currency_is_found(rig, ann):
    report = await rig.report(ann, lambda _, answer: answer.get("tariff", {}).update(currency="CHF"))
    assert "the ledger's currency is EUR" in as_english(report.faults)[0]


async def test_the_true_bill_and_proof_of_another_home_or_day_do_not_pass(rig, ann, folder):
    bobs, own = await rig.answer(folder / "bob"), await rig.answer(ann)
    report = await rig.report(ann, of_bills(lambda answer: answer.update(bobs)))
    assert report.days == {FIRST: Outcome.WRONG, SECOND: Outcome.WRONG}
    assert await amount_of(rig, FIRST) in as_english(report.faults)[0]

    first, second = own["days"]
    swapped = {
        "days": [second | {"day": first["day"], "start_s": first["start_s"]}, second],
        "proofs": dict.fromkeys(own["proofs"], own["proofs"][str(SECOND)]),
    }
    report = await rig.report(ann, of_bills(lambda answer: answer.update(swapped)))
    assert report.days == ALL_CHECKED | {FIRST: Outcome.WRONG}


async def test_another_homes_proof_is_a_fault_even_if_no_gateway_answers(rig, ann, folder):
    bobs = await rig.answer(folder / "bob")
    async with rig.link(ann, of_bills(lambda answer: answer.update(bobs))) as link:
        await link.ask_portal()
        assert "it is the proof of another home" in as_english(link.checker.report.faults)[0]


async def test_the_portal_cannot_rename_the_home(rig, ann):
    with pytest.raises(HomeError, match="another home"):
        await rig.report(ann, lambda _, answer: answer.get("member", {}).update(home="bob"))


async def test_a_forged_proof_is_a_fault(rig, ann):
    def forge(answer):
        bill = answer["proofs"][str(FIRST)]["state"]["values"][0]
        bill["value"] = bill["value"].replace('"version":1', '"version":2')

    [fault] = as_english((await rig.report(ann, of_bills(forge))).faults)
    assert "its proof is false (the ledger does not have this value" in fault


async def test_readings_that_are_not_those_of_the_ledgers_bill_are_a_fault(rig, ann):
    def other_salt(answer):
        answer["proofs"][str(FIRST)]["periods"][0]["statement"]["salt"] = "00" * 16

    [fault] = as_english((await rig.report(ann, of_bills(other_salt))).faults)
    assert "the bill is for other readings" in fault


async def test_a_proof_in_a_later_format_leaves_its_bill_not_checked(rig, ann):
    report = await rig.report(ann, of_bills(lambda answer: answer["proofs"][str(FIRST)].update(format=99)))
    assert report.days == ALL_CHECKED | {FIRST: Outcome.NOT_CHECKED}
    assert report.faults == []


async def test_a_false_bill_without_a_proof_is_found_at_the_gateway(rig, ann):
    def hide(route, answer):
        as_release_0_9(route, answer)
        of_first_day(halve)(route, answer)

    [fault] = as_english((await rig.report(ann, hide)).faults)
    assert f"the ledger bills {await amount_of(rig, FIRST)}" in fault


async def test_a_day_that_the_portal_leaves_out_is_a_fault_until_it_comes(rig, ann):
    def leave_out(answer):
        answer["days"] = [day for day in answer["days"] if day["day"] != str(FIRST)]

    [fault] = as_english((await rig.report(ann, of_bills(leave_out))).faults)
    assert (
        f"{FIRST} is missing: the portal shows none, and the ledger bills {await amount_of(rig, FIRST)}"
        in fault
    )
    assert (await rig.report(ann)).days == ALL_CHECKED


async def test_a_portal_that_catches_up_in_a_moment_raises_no_alarm(rig, ann):
    answers = []

    def lag_once(answer):
        answers.append(answer)
        if len(answers) == 1:
            answer["days"] = []

    assert (await rig.report(ann, of_bills(lag_once))).days == ALL_CHECKED


async def test_a_day_that_is_being_corrected_counts_as_missing_only_after_two_days(rig, ann, monkeypatch):
    monkeypatch.setattr("market.portal.home.agent_api.slot_figures", lambda *_: None)
    report = await rig.report(ann)
    assert report.days == {FIRST: Outcome.NOT_CHECKED, SECOND: Outcome.NOT_CHECKED}
    assert report.faults == []
    await rig.market.clock.wait_until(BILLED_S + 2 * 86_400 + 60)
    assert f"{FIRST} is missing" in as_english((await rig.report(ann)).faults)[0]


async def test_a_gateway_whose_proofs_are_not_valid_is_a_fault(rig, ann):
    async with rig.link(ann) as link:
        await link.ask_portal()
        link.client.prove_state = AsyncMock(side_effect=ProofRefused("a signature is wrong"))
        await link.checker.ask_gateway()
        assert as_english(link.checker.report.faults) == [
            "the gateway's proofs are not valid; tell your utility"
        ]


async def test_a_change_of_validators_that_a_restore_has_undone_raises_no_alarm(rig, ann):
    async with rig.link(ann) as link:
        await link.ask_portal()
        lost = Handover(signed=(await link.checker.prove([])).signed, validators=[])
        link.store.put_note(LINEAGE, replace(link.store.note(LINEAGE, Lineage), handovers=[lost]))
    await rig.bill(THIRD)
    async with rig.link(ann) as link:
        assert (await link.checker.prove([])).lineage.handovers == []


async def correct_first_day(rig):
    rig.deliver(FIRST, "0.9")
    await rig.bill(THIRD)
    assert (await bill_of(rig.market, "ann", FIRST)).version == 2


async def test_a_stale_bill_with_its_true_old_proof_is_a_fault(rig, ann):
    old = await rig.answer(ann)
    await correct_first_day(rig)

    def replay(answer):
        answer["days"] = [old["days"][0], *answer["days"][1:]]
        answer["proofs"] = answer.get("proofs", {}) | old["proofs"]

    [fault] = as_english((await rig.report(ann, of_bills(replay))).faults)
    assert fault.startswith(f"the bill for {FIRST} is wrong")
    assert f"the ledger bills {await amount_of(rig, FIRST)}" in fault


async def test_the_portal_sends_no_proof_while_its_read_model_lags_behind_a_correction(rig, ann, monkeypatch):
    old_bills = rig.portal.views.bills("town.ann", 0, 2**40)
    monkeypatch.setattr(rig.portal.views, "bills", lambda *_: old_bills)
    statements = rig.portal.records.statements(start_s(FIRST), start_s(FIRST) + 1, home="ann")
    await correct_first_day(rig)
    monkeypatch.setattr(rig.portal.records, "statements", lambda *_, **__: statements)
    answer = await rig.answer(ann)
    assert answer["days"][0]["day"] == str(FIRST)
    assert str(FIRST) not in answer.get("proofs", {})


async def test_a_correction_and_a_restored_ledger_raise_no_alarm(made, folder, ann, tmp_path):
    async with running(Town(folder / "town"), ReplayClock(BILLED_S)) as rig:
        await rig.report(ann)
        await correct_first_day(rig)
        report = await rig.report(ann)
        assert report.days == ALL_CHECKED | {THIRD: Outcome.CHECKED}
    corrected = status_of(HomeFolder(ann)).bills[0]

    restored = Town(shutil.copytree(made / "town", tmp_path / "restored"))
    async with running(restored, ReplayClock(BILLED_S + 86_400)) as rig:
        unaware = of_bills(lambda answer: answer.update(days=[]))  # its read model is being rebuilt
        assert (await rig.report(ann, unaware)).faults == []
        assert (await rig.report(ann)).faults == []
    assert status_of(HomeFolder(ann)).bills[0].total_nano < corrected.total_nano


async def test_after_a_move_the_new_hash_is_shown_until_the_family_has_seen_it(folder, ann):
    town, clock = Town(folder / "town"), ReplayClock(BILLED_S)
    async with running(town, clock) as rig:
        before = await rig.report(ann)
    clock = ReplayClock(BILLED_S + 60)
    with successor_of(town.ledger(), folder / "network", clock) as endpoint:
        async with running(with_gateways(town, endpoint), clock, endpoint) as rig:
            report = await rig.report(ann)
            assert report.days == ALL_CHECKED
            assert report.faults == []
            assert report.genesis_hash != before.genesis_hash
            assert f"has changed on {THIRD}" in in_words(status_of(HomeFolder(ann)))["new ledger"]
            async with rig.link(ann) as link:
                page = unguarded_page(HomeProcess(link, dry_run=True)._source()).test_client()
                page.post("/today/genesis", data={"hash": before.genesis_hash})
                assert "Your market has a new ledger" in page.get("/today").text
                page.post("/today/genesis", data={"hash": report.genesis_hash})
                assert "Your market has a new ledger" not in page.get("/today").text
                assert report.genesis_hash in page.get("/today").text
    assert "new ledger" not in in_words(status_of(HomeFolder(ann)))


async def test_a_portal_that_names_another_genesis_is_contradicted_by_the_gateway(rig, ann):
    await rig.report(ann)

    def rename(route, answer):
        without_proofs(answer)
        if route == pairing.MARKET:
            answer["genesis_hash"] = "ab" * 32

    report = await rig.report(ann, rename)
    assert set(report.days.values()) == {Outcome.NOT_CHECKED}
    assert report.new_since == THIRD
    assert "the portal names the genesis hash abab" in as_english(report.faults)[0]


async def test_a_proof_of_another_ledger_is_a_fault(rig, ann):
    def other_genesis(answer):
        answer["proofs"][str(FIRST)]["state"]["lineage"]["genesis"] = "e30="

    [fault] = as_english((await rig.report(ann, of_bills(other_genesis))).faults)
    assert "not of this one" in fault


async def test_the_status_says_when_proofs_stop_and_they_are_asked_for_again(rig, ann):
    await rig.report(ann)
    await rig.bill(THIRD)
    report = await rig.report(ann, as_release_0_9)
    assert report.faults == []
    words = in_words(status_of(HomeFolder(ann)))["bills checked"]
    assert f"not checked: {THIRD}; the portal has stopped sending proofs" in words
    assert not (await rig.report(ann)).have_proofs_stopped


async def test_an_agent_that_has_never_got_a_hash_says_that_it_cannot_check(rig, tmp_path):
    await rig.pair("ann", tmp_path / "old")
    facts = json.loads((tmp_path / "old/market.json").read_text())
    del facts["genesis_hash"]
    (tmp_path / "old/market.json").write_text(json.dumps(facts))
    (tmp_path / "old/home.db").unlink()
    report = await rig.report(tmp_path / "old", as_release_0_9)
    assert report.days == {FIRST: Outcome.NOT_CHECKED, SECOND: Outcome.NOT_CHECKED}
    assert report.faults == []
    assert "cannot check" in in_words(status_of(HomeFolder(tmp_path / "old")))["bills checked"]


async def test_a_full_folder_of_evidence_hides_no_fault(rig, ann, monkeypatch):
    monkeypatch.setattr(evidence, "MAX_BYTES", 0)
    [fault] = as_english((await rig.report(ann, of_first_day(halve))).faults)
    assert "could not be saved" in fault
    assert list(Path(ann, "evidence").iterdir()) == []


async def test_a_fault_reaches_the_agents_status_its_page_and_its_mqtt_figures(rig, ann):
    async with rig.link(ann, of_first_day(halve)) as link:
        process = HomeProcess(link, dry_run=True)
        await process._ask_portal()
        [fault] = as_english(link.checker.report.faults)
        assert fault in as_english(process._status().faults)
        assert process._figures(BILLED_S).bill_faults == (fault,)
        assert "Wrong or missing" in unguarded_page(process._source()).test_client().get("/today").text


async def test_spot_prices_that_come_after_the_bill_and_an_estimated_day_raise_no_alarm(tmp_path):
    town = make_town(tmp_path / "town")
    (town.path / "tariff.yaml").write_text(spot())
    publish(town, FIRST)
    async with running(town, ReplayClock(start_s(OPENS) + 3_600)) as rig:
        await rig.bill(FIRST)
        await rig.bill(SECOND)  # at the fallback price
        publish(town, *DAYS[:5])
        for day in DAYS[2:7]:  # without readings
            await morning_after(rig.market, day)
        await rig.keeper.caught_up()
        await rig.pair("ann", tmp_path / "ann")
        report = await rig.report(tmp_path / "ann")
        statements = rig.portal.records.statements(0, 2**40, home="ann")
    assert any(statement.estimated for statement in statements)
    assert list(report.days.values()) == [Outcome.CHECKED] * len(statements)
    assert report.faults == []


async def test_the_portal_leaves_out_an_invoices_share_that_the_ledger_cannot_prove(rig, ann, monkeypatch):
    # as for a day that the home has lost by a move
    monkeypatch.setattr("market.portal.home.agent_api.share_of", lambda *_: InvoiceShare.summed([]))
    assert (await rig.report(ann)).days == ALL_CHECKED
    assert [day["on_invoice"] for day in (await rig.answer(ann))["days"]] == [None, None]


async def test_a_bill_that_a_restore_has_voided_is_withdrawn_until_its_day_is_billed_anew(
    rig, ann, monkeypatch
):
    assert (await rig.report(ann)).days == ALL_CHECKED
    kept = rig.portal.views.bills("town.ann", 0, start_s(FIRST) + 1)
    with monkeypatch.context() as restored:
        restored.setattr(rig.portal.views, "bills", lambda *_: kept)
        restored.setattr(rig.portal.records, "statements", lambda *_, **__: [])
        async with rig.link(ann) as link:
            await link.ask_portal()
            report = link.checker.report
            assert [bill.day for bill in link.store.bills()] == [FIRST]
            page = page_of(link)
    assert report.days == {FIRST: Outcome.CHECKED}
    assert report.in_words()["bills checked"].endswith(f"withdrawn by your utility: {SECOND}")
    assert "Withdrawn by your utility" in page
    report = await rig.report(ann)
    assert report.days == ALL_CHECKED
    assert report.withdrawn == []


async def test_a_read_model_that_is_being_rebuilt_voids_no_bill(rig, ann, monkeypatch):
    await rig.report(ann)
    monkeypatch.setattr(rig.portal.views, "bills", lambda *_: [])
    assert (await rig.report(ann)).days == ALL_CHECKED


async def test_a_portal_cannot_hide_a_bill_by_calling_it_void(rig, ann):
    def call_void(answer):
        answer.update(days=[], void=[str(FIRST)])

    await rig.report(ann)
    [fault] = as_english((await rig.report(ann, of_bills(call_void))).faults)
    assert f"{FIRST} is missing" in fault


async def test_a_recent_bill_that_the_gateway_lacks_is_no_longer_called_checked(rig, ann):
    async with rig.link(ann) as link:
        await link.ask_portal()
        nothing = await link.checker.prove([])
        link.client.prove_state = AsyncMock(return_value=nothing)
        await link.checker.ask_gateway()
        report = link.checker.report
    assert report.days == {FIRST: Outcome.NOT_CHECKED, SECOND: Outcome.NOT_CHECKED}
    assert not report.have_proofs_stopped
    assert (await rig.report(ann)).days == ALL_CHECKED


def page_of(link, language="en"):
    page = unguarded_page(HomeProcess(link, dry_run=True)._source())
    return page.test_client().get("/today", headers={"Accept-Language": language}).text


async def test_a_bill_that_the_sensor_contradicts_has_one_verdict_and_none_in_a_replay(rig, ann):
    async with rig.link(ann) as link:
        link.store.put_note(HANDED_OVER, 0)
        for day in (FIRST, SECOND):
            net_wh = [5_000] * len(link.facts.calendar.slots_of(day))
            link.store.put_readings(start_s(day), {"ann": Reading(net_wh=net_wh)}, source=Source.LIVE)
        await link.ask_portal()
        assert link.checker.report.faults == []
        assert "Checked and right" in page_of(link)
        assert HomeProcess(link, dry_run=False)._ledger().services is None
        assert HomeProcess(link, dry_run=True)._source().is_replayed

        link.facts = replace(link.facts, is_replayed=False)
        link.checker.trust(link.facts.genesis_hash)
        assert "Checked and right" not in page_of(link)
        assert "As on the ledger, but your sensor disagrees" in page_of(link)
        assert "Ihr Zähler und Ihr eigener Sensor widersprechen sich" in page_of(link, "de")
        assert HomeProcess(link, dry_run=False)._ledger().services is not None


async def test_a_market_that_is_away_is_reported_in_sentences_and_in_german(ann, monkeypatch):
    """Its portal and its ledger have ended with the fixture that made them."""
    monkeypatch.setattr("market.home_app.link.TIMEOUT_S", 0.1)
    folder = HomeFolder(ann)
    link = MarketLink(folder, folder.settings())
    process = HomeProcess(link, dry_run=True)
    jobs = {"portal": process._ask_portal, "ledger": link.ask_ledger, "orders": link.client.describe}
    for name, job in (jobs | {"step": process._step}).items():
        assert not await process._jobs.attempt(name, job)
    await process._report()
    page = unguarded_page(process._source()).test_client().get("/today", headers={"Accept-Language": "de"})
    await link.close()
    portal, ledger, time = as_english(process._status().faults)
    assert re.fullmatch(r"the portal at \S+ cannot be reached \(the connection is refused\)", portal)
    assert re.fullmatch(r"the ledger at \S+ cannot be reached", ledger)
    assert time == "the simulated market has not told its time yet"
    assert "ist nicht erreichbar (die Verbindung wird abgelehnt)" in page.text
    assert 'class="problem" lang="en"' not in page.text
    monkeypatch.setattr(HomeFolder, "is_running", lambda _: True)
    assert in_words(status_of(folder))["agent"].endswith("it does not know the market's time yet")
