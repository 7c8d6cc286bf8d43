"""A proof is made only of the right records, and one whose parts do not belong together is invalid.

The ledger in memory signs nothing, so these tests take its state as verified.
`tests/market/office/documents/test_bill_proofs.py` checks proofs with the validators' signatures.
"""

from datetime import date
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from chaincode.api import ChaincodeError, Int64Array, Page
from chaincode.api.records import decode, encode
from chaincode.metering import keys
from chaincode.metering.archive_records import Archive, ArchivePhase
from chaincode.metering.split_records import BillSplit, StateSplit
from chaincode.services.records import EventRef, Phase
from market.billing.bills import proof, split_proof
from market.billing.bills.proof import Invoiced, ProofInvalid, check_proof, make_proof
from market.billing.bills.proven_day import ProvenDay
from market.billing.bills.settlement import settle
from market.billing.bills.split_proof import SplitProof, check_split_proof, split_bill_key
from market.billing.bills.split_statement import PointStatement, SplitStatement
from market.meter_files.splits.points import PointDirection
from network.client import Refused
from network.proofs import StateProof, ValueProof
from tests.market.billing.bills.billed_pair import GRID, HOMES, START_S
from tests.market.billing.refusing import Refusing

DAY_NANO = 24 * 100 * 300_000


@pytest.fixture(autouse=True)
def _accept_unsigned_state(monkeypatch):
    header = SimpleNamespace(chain_id="test", height=2, time=SimpleNamespace(seconds=0))
    for module in (proof, split_proof):
        monkeypatch.setattr(module, "verify_state", lambda *_: header)


class Client:
    """The utility's client of a ledger in memory, which has no grid events unless a test adds some."""

    def __init__(self, ledger, events=()):
        self._ledger = ledger
        self._events = list(events)

    def describe(self):
        return SimpleNamespace(rules_version=self._ledger.rules_version)

    def evaluate(self, function, arguments, result_type):
        if function == "services:list_events":
            return Page(items=self._events, bookmark="")
        try:
            return self._ledger.evaluate(GRID, function, arguments, result_type)
        except ChaincodeError as error:
            raise Refused(error.code, error.details, str(error)) from error

    def prove_state(self, wanted, known=None):
        stored = {place: self._ledger.committed.get(*place) for place in wanted}
        values = [
            ValueProof(contract=contract, key=key, value=value.decode(), path=b"")
            for (contract, key), value in stored.items()
            if value is not None
        ]
        return StateProof(lineage=None, signed=None, values=values)


def prove(pair, *statements, client=None):
    return make_proof(client or Client(pair.ledger), statements, lambda _: pair.sealed, copies=pair)


def with_values(made, values):
    return replace(made, state=replace(made.state, values=values))


def test_a_proof_shows_the_amount_of_its_day(pair, statements):
    assert check_proof(prove(pair, statements[0]), b"").total_nano == DAY_NANO


def test_a_day_cannot_count_twice(pair, statements):
    with pytest.raises(ProofInvalid, match="one period after the other"):
        check_proof(prove(pair, statements[0], statements[0]), b"")


def test_a_proof_with_another_tariff_is_invalid(pair, statements):
    pair.sealed = pair.sealed.replace("Smalltown", "Bigtown")
    with pytest.raises(ProofInvalid, match="not the one whose hash the ledger has"):
        check_proof(prove(pair, statements[0]), b"")


def test_a_proof_without_the_communitys_sums_is_invalid(pair, statements):
    made = prove(pair, statements[0])
    values = [value for value in made.state.values if not value.key.startswith("sums/")]
    with pytest.raises(ProofInvalid, match="lacks the ledger's record sums/"):
        check_proof(with_values(made, values), b"")


def test_a_proof_of_june_does_not_prove_an_invoice_of_july(pair, statements):
    invoice = Invoiced(number=1, first=date(2026, 7, 1), last=date(2026, 7, 31), total_cents=0)
    with pytest.raises(ProofInvalid, match="no bill for the days of its invoice"):
        check_proof(replace(prove(pair, statements[0]), invoice=invoice), b"")


async def test_days_with_slots_of_different_lengths_cannot_share_a_proof(pair):
    days = [pair.open_day(0), pair.open_day(1, slot_s=1_800)]
    pair.end_days(2)
    for statements in days:
        await settle(pair.grid, statements)
    with pytest.raises(ProofInvalid, match="slots of different lengths"):
        check_proof(prove(pair, days[0][0], days[1][0]), b"")


def test_no_proof_is_made_if_a_bill_cannot_be_read(pair, statements):
    with pytest.raises(Refused, match="needs another role"):
        prove(pair, statements[0], client=Refusing(Client(pair.ledger), "metering:read_bill"))


def test_no_proof_is_made_if_a_payment_for_a_grid_service_cannot_be_read(pair, statements):
    ref = EventRef(organisation="community", start_s=START_S, programme_id="peak")
    event = SimpleNamespace(ref=ref, period_start_s=START_S, phase=Phase.SETTLED)
    with pytest.raises(Refused, match="needs another role"):
        prove(pair, statements[0], client=Refusing(Client(pair.ledger, [event]), "services:read_promise"))


async def test_a_dropped_day_is_proven_from_the_copy_even_if_the_node_still_answers_for_it(pair, statements):
    pair.ledger.keeps_dropped = True
    await pair.drop(statements[0].period)
    made = prove(pair, statements[0])
    assert made.archived
    assert check_proof(made, b"").total_nano == DAY_NANO


async def test_a_dropped_day_cannot_be_proven_without_the_copy_of_the_homes_bill(pair, statements):
    await pair.drop(statements[0].period)
    del pair.copies[START_S].leaves["ann"]
    with pytest.raises(Refused, match="archive has no bill/"):
        prove(pair, statements[0])
    pair.copies.clear()
    with pytest.raises(Refused, match="lack its copy"):
        prove(pair, statements[0])


async def test_an_archive_that_the_ledger_has_not_checked_proves_nothing(pair, statements):
    await pair.drop(statements[0].period)
    made = prove(pair, statements[0])
    [root] = [value for value in made.state.values if value.key == keys.archive("community", START_S)]
    stated = replace(decode(root.value.encode(), Archive), phase=ArchivePhase.STATED)
    with pytest.raises(ProofInvalid, match="has not checked the archive"):
        check_proof(with_values(made, [replace(root, value=encode(stated).decode())]), b"")


def point(*nano_per_wh):
    return PointStatement(
        point="AT001",
        direction=PointDirection.CONSUMPTION,
        slot_start_s=START_S,
        shared_milli_wh=Int64Array([1_000, 2_000, 0, 0]),
        nano_per_wh=Int64Array(nano_per_wh),
    )


def test_a_metering_point_has_one_price_or_one_for_each_slot():
    with pytest.raises(ValueError, match="one for each slot"):
        point(100_000, 200_000)


def test_the_proof_of_an_official_split_is_invalid_with_another_statement(pair):
    statement = SplitStatement(party_id=HOMES[0], slot_start_s=START_S, salt="00", points=(point(100_000),))
    shared = statement.points[0].shared_milli_wh
    sums = StateSplit(slot_start_s=START_S, slot_s=900, received_milli_wh=shared, given_milli_wh=shared)
    pair.end_days()
    pair.ledger.submit(GRID, "metering:state_split", sums)
    pair.ledger.submit(GRID, "metering:bill_split", BillSplit(slot_start_s=START_S, bills=[statement.bill()]))
    state = Client(pair.ledger).prove_state([split_bill_key(HOMES[0], START_S)])
    assert check_split_proof(SplitProof(statement=statement, state=state), b"").bill.amount_nano == 300_000

    cheaper = replace(statement, points=(point(50_000),))
    with pytest.raises(ProofInvalid, match="not the one that the ledger's bill names"):
        check_split_proof(SplitProof(statement=cheaper, state=state), b"")


def test_an_earlier_releases_proof_of_an_official_split_is_checked_against_its_sums(pair):
    statement = SplitStatement(party_id=HOMES[0], slot_start_s=START_S, salt="00", points=(point(100_000),))
    shared = statement.points[0].shared_milli_wh
    all_at_once = Int64Array([sum(shared), *[0] * (len(shared) - 1)])
    sums = StateSplit(slot_start_s=START_S, slot_s=900, received_milli_wh=all_at_once, given_milli_wh=shared)
    pair.end_days()
    pair.ledger.submit(GRID, "metering:state_split", sums)
    pair.ledger.submit(GRID, "metering:bill_split", BillSplit(slot_start_s=START_S, bills=[statement.bill()]))
    proven = [split_bill_key(HOMES[0], START_S), ("metering", keys.split(GRID.organisation, START_S))]
    state = Client(pair.ledger).prove_state(proven)

    verdict = check_split_proof(SplitProof(statement=statement, state=state), b"")
    assert (verdict.received_milli_wh, verdict.billed_received_milli_wh) == (sum(shared), sum(shared))
    [wrong] = verdict.wrong
    assert "more energy in some quarter hour than the whole community" in wrong


async def test_a_proof_of_two_days_does_not_pass_for_the_proof_of_one(pair):
    days = [pair.open_day(0), pair.open_day(1)]
    pair.end_days(2)
    for statements in days:
        await settle(pair.grid, statements)
    with pytest.raises(ProofInvalid, match="a proof of several days"):
        ProvenDay.of(prove(pair, days[0][0], days[1][0]), b"")
