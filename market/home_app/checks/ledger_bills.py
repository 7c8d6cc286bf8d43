"""Find bills that the portal has left out, or has not corrected, by asking a gateway for the ledger's own.

A portal's proof shows that a bill once stood on the ledger, but not that it still does.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from datetime import date
from pathlib import Path

from msgspec.structs import replace

from chaincode.api.records import MalformedRecord, decode, encode
from chaincode.metering import keys
from chaincode.metering.archive import KEPT_S
from chaincode.metering.firm_trades import days_of, in_days
from chaincode.metering.records import HomeBill, Traded
from market.agents.pairing import MarketFacts, SettledDay
from market.billing.bills.proof import METERING
from market.home_app.checks.evidence import save_evidence
from market.home_app.checks.results import Outcome, Results, Verdict, both_amounts, digest_of
from market.units import NANO
from network.proofs import StateProof
from wattloom.messages import Message, figure

Prove = Callable[[list[tuple[str, str]]], Awaitable[StateProof]]
"""Returns those of some keys that exist, verified against the trusted genesis hash."""

Differences = dict[date, tuple[int | None, StateProof]]
"""The ledger's total with its proof, by day. The total is None if a checked bill is gone."""


async def prove_differences(
    prove: Prove,
    facts: MarketFacts,
    days: Iterable[date],
    shown: Mapping[date, SettledDay],
    results: Results,
    *,
    now_s: int,
) -> Differences:
    """Return each day on which the agent shows another total than the ledger, or none."""
    slots = {day: facts.calendar.slots_of(day) for day in days}
    bill_keys = {day: keys.bill(facts.party_id, starts.start) for day, starts in slots.items()}
    proof = await prove([(METERING, key) for key in bill_keys.values()])
    values = {each.key: each.value.encode() for each in proof.values}
    found: Differences = {}
    for day, starts in slots.items():
        checked = replace(results, by_gateway={}).verdict_of(day, shown.get(day))
        if bill_keys[day] not in values:
            if (
                checked.outcome is Outcome.CHECKED and now_s - starts.stop < KEPT_S
            ):  # older bills leave the state
                found[day] = None, proof
            continue
        try:
            if _is_covered(decode(values[bill_keys[day]], HomeBill), checked):
                continue
            traded_keys = [keys.traded(facts.party_id, each) for each in days_of(starts)]
            day_proof = await prove([(METERING, key) for key in (bill_keys[day], *traded_keys)])
            total_nano = _total_nano(day_proof, facts.party_id, starts)
        except MalformedRecord:  # a later release has written it
            continue
        if total_nano is not None and (day not in shown or total_nano != sum(shown[day].total_nano)):
            found[day] = total_nano, day_proof
    return found


def verdict_on(
    day: date,
    shown: SettledDay | None,
    total_nano: int | None,
    proof: StateProof,
    *,
    currency: str,
    home: Path,
) -> Verdict:
    """Save the evidence of a difference in the folder `home`, and return the verdict."""
    if total_nano is None:  # no proof shows that a key is absent
        return Verdict(digest=digest_of(shown), outcome=Outcome.NOT_CHECKED)
    advice = save_evidence(home, day, shown, encode(proof), source="gateway")
    if shown is None:
        fault = Message(
            "the bill for %(day)s is missing: the portal shows none, and the ledger bills "
            "%(billed)s %(currency)s before VAT; %(advice)s",
            day=day,
            billed=figure(total_nano / NANO, ".2f"),
            currency=currency,
            advice=advice,
        )
    else:
        fault = Message(
            "the bill for %(day)s is wrong: %(amounts)s before VAT; %(advice)s",
            day=day,
            amounts=both_amounts(sum(shown.total_nano), total_nano, currency),
            advice=advice,
        )
    return Verdict(digest=digest_of(shown), outcome=Outcome.WRONG, fault=str(fault), message=fault)


def _is_covered(bill: HomeBill, checked: Verdict) -> bool:
    """Tell whether the portal has proven this bill or a later one, as it has if the gateway lags behind."""
    if checked.outcome is not Outcome.CHECKED:
        return False
    is_same = (bill.version, bill.amount_nano) == (checked.version, checked.amount_nano)
    return is_same or bill.version < checked.version


def _total_nano(proof: StateProof, party_id: str, starts: range) -> int | None:
    """Return what the ledger bills for a day with the home's trades; None if the proof does not show it."""
    values = {each.key: each.value.encode() for each in proof.values}
    data = values.get(keys.bill(party_id, starts.start))
    if data is None:
        return None
    bill = decode(data, HomeBill)
    lacks_trades = any(keys.traded(party_id, day) not in values for day in bill.traded_days or ())
    if lacks_trades or bill.end_s != starts.stop:
        return None
    rows = [values.get(keys.traded(party_id, day)) for day in days_of(starts)]
    traded = [Traded() if row is None else decode(row, Traded) for row in rows]
    return bill.amount_nano + sum(in_days(traded, starts).paid_nano)
