"""A home's proof checks offline with the genesis hash alone, and no part of it can be changed."""

import asyncio
import dataclasses
import json
from datetime import date
from decimal import Decimal
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.api.records import encode
from chaincode.auction.messages import PlaceOrder
from chaincode.auction.records import OrderTerms, Side
from chaincode.metering.records import BillHomes, HomeAmount
from market.billing.bills.proof import Invoiced, ProofInvalid, check_proof
from market.billing.invoicing.home_month import bill_month
from market.households.household import Household
from market.office.documents.bill_proofs import latest_invoice
from market.service.duties.spot_prices import set_prices
from market.tariffs.invoice_lines import InvoiceLine, invoice_of
from network.chain.header import Header
from network.chain.validators import Commit
from tests.market.service.duties.invoiced_month import CUSTOMERS, DAYS, invoices_of
from tests.market.service.duties.spot_market import TARIFF, at, publish
from tests.market.service.town import OPENS, bill_of, make_town, morning_after, opened, write_readings
from tests.market.storage.support import METERS, prove, with_state, with_value
from tests.releases.shell import attempt, run


async def live(folder):
    """Three days under a spot tariff: Ann buys an order from Bob, and her first day is corrected."""
    homes = [
        Household(home=home, meter=meter, since=DAYS[0], until=DAYS[-1]) for home, meter in METERS.items()
    ]
    town = make_town(folder / "town", homes)
    (town.path / "tariff.yaml").write_text(f"{TARIFF}fixed:\n  - {{name: Meter, per_day: 0.25}}\n")
    (town.path / "customers.yaml").write_text(f"{CUSTOMERS}  cleo: {{name: Cleo}}\n")
    publish(town, DAYS[0], DAYS[1])
    async with opened(town) as market:
        await market.clock.wait_until(at(OPENS, 13))
        await set_prices(market)
        for home, side, price in (("ann", Side.BUY, 160_000), ("bob", Side.SELL, 100_000)):
            terms = OrderTerms(side=side, energy_wh=300, price_nano_per_wh=price)
            order = PlaceOrder(market_id="town", slot_start_s=at(DAYS[0], 8), terms=terms)
            await market.agent(home).submit("auction:place_order", order)
        await market.clock.wait_until(at(DAYS[0], 8) - 60)
        await market.clock.wait_until(at(DAYS[0], 13))
        await set_prices(market)  # the third day keeps its fallback price
        for day in DAYS:
            write_readings(town.inbox / f"{day}.csv", day, meters=["AT1", "AT3"])
            sun = [f"{day}T{hour:02d}:00+01:00,AT2,0.1,0.777" for hour in range(24)]
            (town.inbox / f"sun-{day}.csv").write_text(
                "\n".join(["slot_start,home_id,load_kwh,pv_kwh", *sun])
            )
            await morning_after(market, day)
        early = await prove(market, "ann")
        write_readings(town.inbox / "correction.csv", DAYS[0], meters=["AT1"], kwh="0.4")
        await morning_after(market, date(2024, 6, 5))
        _, issued = await invoices_of(market, date(2024, 7, 5))
        proof = replace(await prove(market, "ann"), invoice=latest_invoice(town, "ann", DAYS[0]))
        bills = [await bill_of(market, "ann", day) for day in DAYS]
        others = await prove(market, "bob")
        amount = HomeAmount(
            party_id="town.ann",
            digest=bills[1].digest,
            private_digest=bills[1].private_digest,
            amount_nano=bills[1].amount_nano + 1,
        )
        wrong = BillHomes(slot_start_s=bills[1].slot_start_s, sums=bills[1].sums, bills=[amount])
        await market.utility.submit("metering:bill_homes", wrong)
        return SimpleNamespace(
            hash=town.ledger().genesis().hash,
            genesis=town.path / "ledger" / "genesis.json",
            proof=proof,
            early=early,
            others=others,
            overcharged=await prove(market, "ann"),
            bills=bills,
            sellers=next(each for each in issued if each.home == "bob"),
            invoice=next(each for each in issued if each.home == "ann"),
        )


@pytest.fixture(scope="module")
def month(tmp_path_factory):
    return asyncio.run(live(tmp_path_factory.mktemp("proven")))


def test_a_proof_shows_the_invoice_with_vat_spot_prices_and_trades_that_were_paid_before(month):
    verdict, issued = check_proof(month.proof, month.hash), month.invoice
    assert (verdict.wrong, verdict.unproven) == ([], [])
    assert verdict.invoice_cents == issued.invoice.total_cents > issued.invoice.net_cents
    assert verdict.total_nano == issued.reconciliation.ledger_nano
    assert verdict.total_nano >= sum(each.amount_nano for each in month.bills) + 300 * 100_000
    assert [each.tx_id for each in verdict.bills] == [each.tx_id for each in month.bills]


def test_a_proof_adds_the_vat_of_a_self_billed_invoice(month):
    issued = month.sellers
    # Bob's bill keeps the sums from before Ann's correction, so his proof lacks what these add.
    income_nano = sum(line.amount_nano for line in issued.invoice.income if line.part == "income")
    income_cents = round((income_nano - issued.reconciliation.late_sums_nano) / 10**7)
    total_cents = issued.invoice.net_cents + issued.invoice.vat_cents + income_cents
    vat_cents = int(-income_cents * issued.invoice.vat_percent + 50) // 100
    invoiced = Invoiced(number=2, first=issued.first, last=issued.last, total_cents=total_cents - vat_cents)
    assert "asks for" in check_proof(replace(month.others, invoice=invoiced), month.hash).wrong[0]
    assert (
        check_proof(replace(month.others, invoice=replace(invoiced, self_billed=True)), month.hash).wrong
        == []
    )


def test_a_proof_accepts_the_earlier_rounding_of_half_a_cent_and_no_other_total(month, monkeypatch):
    def with_half_a_cent(tariff, billed, own):
        found = bill_month(tariff, billed, own)
        line = InvoiceLine("income", "Energy fed in", Decimal(1), "kWh", None, -1_235_000_000)
        return dataclasses.replace(found, invoice=invoice_of(tariff, [], [line]))

    def is_accepted(total_cents):
        invoiced = replace(month.proof.invoice, total_cents=total_cents)
        return not check_proof(replace(month.proof, invoice=invoiced), month.hash).wrong

    monkeypatch.setattr("market.billing.bills.proof.bill_month", with_half_a_cent)
    assert list(filter(is_accepted, range(-125, -121))) == [-124, -123]


def test_an_invoice_with_days_off_the_ledger_is_not_proven_and_not_called_wrong(month):
    invoiced = replace(month.proof.invoice, total_cents=1, off_ledger=True)
    verdict = check_proof(replace(month.proof, invoice=invoiced), month.hash)
    assert (verdict.wrong, verdict.invoice_cents) == ([], None)
    assert "its total is as the utility states it" in verdict.unproven[0]


def test_a_correction_is_named_and_the_earlier_proof_stays_valid_for_its_block(month):
    early, late = (check_proof(each, month.hash) for each in (month.early, month.proof))
    assert early.bills[0].version == 1
    assert late.bills[0].version == 2
    assert early.wrong == []
    assert early.height < late.height
    assert early.total_nano > late.total_nano


def test_a_proof_has_nothing_of_other_homes_nor_of_the_source_of_prices(month):
    text = encode(month.proof).decode()
    assert "town.ann" in text
    assert not any(word in text for word in ("town.bob", "town.cleo", "/bob", "/cleo", "prices.csv"))
    assert not any(name in each.path for each in month.proof.state.values for name in (b"/bob", b".bob"))


def other_digit(value):
    place = next(place for place, sign in enumerate(value.value) if sign in "123456789A")
    return [replace(value, value=f"{value.value[:place]}0{value.value[place + 1 :]}")]


def with_first(proof, **changes):
    return replace(proof, periods=[replace(proof.periods[0], **changes), *proof.periods[1:]])


def with_tariff(proof, old, new):
    assert old in proof.periods[0].tariff
    return with_first(proof, tariff=proof.periods[0].tariff.replace(old, new))


def with_root(proof):
    header = replace(Header.decode(proof.state.signed.header), app_hash=bytes(32))
    return with_state(proof, signed=replace(proof.state.signed, header=header.encode()))


def with_signature(proof):
    commit = Commit.decode(proof.state.signed.commit)
    forged = replace(commit, signatures=(replace(commit.signatures[0], signature=bytes(64)),))
    return with_state(proof, signed=replace(proof.state.signed, commit=forged.encode()))


def with_genesis(proof):
    lineage = proof.state.lineage
    return with_state(proof, lineage=replace(lineage, genesis=lineage.genesis.replace(b'"town"', b'"city"')))


RECORDS = ("bill/", "period/", "sums/", "traded/")
FORGERIES = {
    **{f"{key}changed": (lambda p, key=key: with_value(p, key, other_digit), "not have") for key in RECORDS},
    **{f"{key}missing": (lambda p, key=key: with_value(p, key, lambda _: []), "lacks") for key in RECORDS},
    "path": (lambda p: with_value(p, "bill/", lambda v: [replace(v, path=v.path[:-1])]), "ProofOps"),
    "contract": (lambda p: with_value(p, "bill/", lambda v: [replace(v, contract="notes")]), "not have"),
    "vat": (lambda p: with_tariff(p, '"vat_percent":"', '"vat_percent":"1'), "tariff"),
    "fixed charge": (lambda p: with_tariff(p, '"0.25"', '"0.26"'), "tariff"),
    "spot price": (lambda p: with_tariff(p, "[80000,", "[80001,"), "tariff"),
    "state root": (with_root, "another header"),
    "signature": (with_signature, "signature"),
    "genesis": (with_genesis, "genesis hash"),
    "day twice": (lambda p: replace(p, periods=[p.periods[0], *p.periods]), "one period after"),
}


@pytest.mark.parametrize(("forge", "words"), FORGERIES.values(), ids=FORGERIES)
def test_a_changed_or_missing_part_proves_nothing(month, forge, words):
    forged = forge(month.proof)
    with pytest.raises(ProofInvalid, match=words):
        check_proof(forged, month.hash)


def test_records_of_another_block_or_another_home_prove_nothing(month):
    with pytest.raises(ProofInvalid, match="not have"):
        check_proof(with_state(month.proof, values=month.early.state.values), month.hash)
    with pytest.raises(ProofInvalid, match="lacks"):
        check_proof(replace(month.proof, state=month.others.state), month.hash)


def test_other_readings_and_other_totals_than_the_ledgers_are_found_wrong(month):
    proof, total_nano = month.proof, month.invoice.reconciliation.ledger_nano
    statement, invoice = proof.periods[0].statement, proof.invoice
    for forged, words in (
        (with_first(proof, statement=replace(statement, metered_wh=Int64Array([1] * 24))), "other readings"),
        (with_first(proof, statement=replace(statement, metered_wh=Int64Array([1]))), "24 slots"),
        (with_first(proof, statement=replace(statement, private_wh=Int64Array([1] * 24))), "private trades"),
        (replace(proof, total_nano=total_nano + 1), "the page shows"),
        (replace(proof, invoice=replace(invoice, total_cents=invoice.total_cents + 1)), "asks for"),
        (replace(proof, periods=proof.periods[1:]), "asks for"),
        (month.overcharged, "the readings make"),
    ):
        assert words in check_proof(forged, month.hash).wrong[0]
    assert not check_proof(replace(proof, total_nano=total_nano), month.hash).wrong


def test_the_command_needs_the_file_and_the_hash_alone(month, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("proof", "overcharged"):
        (tmp_path / f"{name}.json").write_bytes(encode(getattr(month, name)))
    (tmp_path / "cut.json").write_bytes(encode(month.proof)[:-9_000])
    (tmp_path / "statement.json").write_bytes(encode(month.proof.periods[0].statement))
    trusted = f"--genesis {month.hash.hex()}"
    shown = run(f"bill check proof.json {trusted}")
    assert f"costs {month.invoice.invoice.total_cents / 100:.2f} EUR with VAT" in shown
    assert shown.endswith("found  right\n")
    assert json.loads(run("bill check proof.json --json --genesis", month.genesis))["wrong"] == []
    for line, code, words in (
        (f"overcharged.json {trusted}", 1, "WRONG  2024-06-03"),
        (f"proof.json --genesis {'0' * 64}", 1, "proves nothing"),
        ("proof.json --genesis 12ab", 2, "64 hexadecimal digits"),
        ("proof.json", 2, "add --genesis"),
        (f"cut.json {trusted}", 2, "cut.json"),
        (f"statement.json {trusted}", 2, "wattloom bill prove"),
    ):
        done = attempt(f"bill check {line}")
        assert done.exit_code == code, done.output
        assert words in done.output, done.output


def test_the_utility_is_shown_the_hash_and_told_of_a_period_without_bills(month, tmp_path):
    town = month.genesis.parents[1]
    status = attempt("market status --json", town)  # it fails, because nobody has handed in the bank files
    assert json.loads(status.stdout)["genesis_hash"] == month.hash.hex()
    done = attempt("market proof --home ann --period 2024-05", town, "--to", tmp_path / "proof.json")
    assert done.exit_code == 2
    assert "ann has no bill in 2024-05" in done.output
