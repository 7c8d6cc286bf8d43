"""Compare a bill that the portal has sent with the proof that came with it."""

from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from chaincode.api.records import MalformedRecord, decode, encode
from market.agents.pairing import MarketFacts, SettledDay
from market.billing.bills.peak_energy import peak_energy_wh
from market.billing.bills.proof import BillProof, ProofInvalid, ProofTooNew
from market.billing.bills.proven_day import ProvenDay
from market.home_app.checks.evidence import save_evidence
from market.home_app.checks.results import Outcome, Verdict, both_amounts, digest_of
from market.units import NANO
from network.proofs import Lineage
from wattloom.logs import log
from wattloom.messages import Message, figure, message_of


def check_day(
    shown: SettledDay, data: bytes, genesis_hash: bytes, facts: MarketFacts, home: Path
) -> tuple[Verdict, Lineage | None]:
    """Check a bill by its proof, and save the evidence of a wrong one in the folder `home`.

    Returns the verdict, and the verified history of validators if the bill is right.
    """
    digest = digest_of(shown)
    shown_nano = sum(shown.total_nano)
    currency = facts.tariff.currency
    try:
        proof = replace(decode(data, BillProof), total_nano=None, invoice=None)
        proven = _verify(proof, genesis_hash, shown, facts.party_id)
    except (MalformedRecord, ProofTooNew) as error:
        log.warning("the proof of a bill cannot be read", day=str(shown.day), reason=str(error))
        return Verdict(digest=digest, outcome=Outcome.NOT_CHECKED), None
    except ProofInvalid as error:
        printable = "".join(filter(str.isprintable, str(error)[:300]))  # it may quote the portal's proof
        reason = message_of(error) if printable == str(error) else printable
        problem = Message(
            "the portal shows %(shown)s %(currency)s, but its proof is false (%(reason)s)",
            shown=figure(shown_nano / NANO, ".2f"),
            currency=currency,
            reason=reason,
        )
    else:
        differences = proven.wrong or list(_differences(shown, proven, currency))
        if shown_nano == proven.total_nano and not differences:
            bill = proven.billed.bill
            verdict = Verdict(
                digest=digest, outcome=Outcome.CHECKED, version=bill.version, amount_nano=bill.amount_nano
            )
            return verdict, proof.state.lineage
        problem = Message(
            "%(amounts)s before VAT", amounts=both_amounts(shown_nano, proven.total_nano, currency)
        )
        if proven.wrong or shown_nano == proven.total_nano:
            problem = Message("%(amounts)s, but %(difference)s", amounts=problem, difference=differences[0])
    # With the total that was shown, `wattloom bill check` finds the difference too.
    evidence = encode(replace(proof, total_nano=shown_nano))
    advice = save_evidence(home, shown.day, shown, evidence, source="portal")
    fault = Message(
        "the bill for %(day)s is wrong: %(problem)s; %(advice)s",
        day=shown.day,
        problem=problem,
        advice=advice,
    )
    return Verdict(digest=digest, outcome=Outcome.WRONG, fault=str(fault), message=fault), None


def _verify(proof: BillProof, genesis_hash: bytes, shown: SettledDay, party_id: str) -> ProvenDay:
    """Return the proven bill; raise `ProofInvalid` unless it is that of this ledger, home and day."""
    try:
        proven = ProvenDay.of(proof, genesis_hash)  # (1) the validators of the trusted ledger have signed it
    except (ValueError, ArithmeticError, LookupError) as error:  # no honest portal sends such a proof
        raise ProofInvalid("it cannot be computed") from error
    if proven.billed.bill.party_id != party_id:  # (2) for this home
        raise ProofInvalid("it is the proof of another home")
    if (proven.day, proven.billed.period.slot_start_s) != (shown.day, shown.start_s):  # (3) and this day
        raise ProofInvalid(
            "it is the proof of %(day)s, which begins at %(start_s)s",
            day=proven.day,
            start_s=proven.billed.period.slot_start_s,
        )
    return proven


def _differences(shown: SettledDay, proven: ProvenDay, currency: str) -> Iterator[Message]:
    """Yield a clause for each figure of the portal that is not the proven one."""
    slots = proven.slots()
    if currency != proven.tariff.currency:
        yield Message("the ledger's currency is %(currency)s", currency=proven.tariff.currency)
    ledger_nano = proven.ledger_slots().total_nano
    if shown.total_nano != ledger_nano.tolist():
        yield Message("the amounts of single slots differ")
    if (shown.own_tariff_nano or [0] * ledger_nano.size) != (slots.total_nano - ledger_nano).tolist():
        yield Message("the amounts by the home's own tariff differ")
    if shown.metered_wh != slots.metered_wh.tolist():
        yield Message("the energy differs")
    # A peak charge may exempt the energy from neighbours.
    peak_energies_wh = [peak_energy_wh(proven.billed.statement, wh) for wh in (0, slots.neighbours_wh)]
    if shown.peak_wh and shown.peak_wh not in peak_energies_wh:
        yield Message("the energy for the peak charge differs")
    if shown.rebate_nano != slots.rebate_nano.tolist():
        yield Message("the rebate differs")
    if shown.tariff_nano != int(slots.tariff_nano.sum()):
        yield Message("the cost at the tariff alone differs")
    if shown.services_nano != proven.services_nano:
        yield Message(
            "for services to the grid %(amounts)s",
            amounts=both_amounts(shown.services_nano, proven.services_nano, currency),
        )
    if shown.on_invoice is not None:
        on_invoice = proven.on_invoice(self_billed=shown.self_billed)
        if shown.on_invoice != on_invoice:
            amounts = both_amounts(shown.on_invoice.total_nano, on_invoice.total_nano, currency)
            yield Message("the figures with VAT and fixed charges differ (%(amounts)s)", amounts=amounts)
