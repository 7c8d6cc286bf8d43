"""Submit meters' signatures for a day's bills to the ledger, and withdraw those that are no longer valid."""

from collections.abc import Mapping, Sequence
from datetime import date
from typing import NamedTuple

from chaincode.api import InvalidArgument, NotFound
from chaincode.api.versions import SIGNED_READINGS_WITHDRAWABLE
from chaincode.metering.errors import MeterSignatureRefused
from chaincode.metering.records import HomeBill, Vouched, WithdrawReadings
from chaincode.metering.records import Quality as Vouching
from market.billing.bills.signed_readings import BATCH, commit
from market.data.curves.quality import Quality
from market.households.readings import Reading
from market.service.market import Market
from network.client import Refused
from wattloom.logs import log


class SignedBills(NamedTuple):
    """The effect of meters' signatures on a day's bills.

    Attributes
    ----------
    salts : by party id, of the homes whose reading the ledger has as signed
    lost : homes whose signed bill stays, because after a restore the records have nothing as good
    """

    salts: dict[str, str]
    lost: list[str]


async def commit_signed(
    market: Market, day: date, known: Mapping[str, Reading], bills: Mapping[str, HomeBill]
) -> SignedBills:
    """Submit the signature for each home whose reading is exactly what a single meter has signed.

    Rules 1 and 2 cannot take a signature back after a late move, so there such a reading counts as measured.
    """
    slots = market.slots_of(day)
    records = market.records
    party = market.town.party
    days = records.signed_days(slots.start)
    held = {party_id: each.digest for party_id, each in bills.items() if each.quality is Vouching.SIGNED}
    if not (days or held) or (await market.utility.describe()).rules_version < SIGNED_READINGS_WITHDRAWABLE:
        return SignedBills({}, [])
    meters = [each for each in records.certified_meters() if each.lfdi in days]
    valid = {each.meter: each for each in meters if each.counts_until(slots.stop)}
    homes = records.households_of(known)
    salts = {}
    new = []
    lfdis = {}
    for home, reading in known.items():
        periods = homes[home].meters_between(slots.start, slots.stop) if homes[home].takes_part(day) else []
        if len(periods) != 1 or (meter := valid.get(periods[0].meter)) is None:
            continue
        signed = days[meter.lfdi].reading
        if signed.net_wh != reading.net_wh or min(reading.quality) < Quality.MEASURED:
            continue
        if held.get(party(home)) == signed.digest:
            salts[party(home)] = signed.salt
        elif meter.installed_for == home and meter.installed_s <= slots.start:
            salts[party(home)], lfdis[party(home)] = signed.salt, meter.lfdi
            signature = bytes.fromhex(signed.signature)
            new.append(Vouched(party_id=party(home), digest=signed.digest, signature=signature))
    for first in range(0, len(new), BATCH):
        for party_id, code in (await _commit(market, slots.start, new[first : first + BATCH])).items():
            del salts[party_id]
            if code == NotFound.code:  # such as after a move that was taken back
                records.change_meter(lfdis[party_id], installed_for="")
    digests = {each.reading.digest for each in days.values()}
    unsigned = [home for home in known if party(home) not in salts]
    lost = [
        home
        for home in unsigned
        if party(home) in held
        and held[party(home)] not in digests
        and homes[home].takes_part(day)
        and min(known[home].quality) < Quality.MEASURED
    ]
    # A crash may have left a signature without its bill.
    committed = {each.installed_for for each in meters if each.installed_s <= slots.start}
    void = [
        party(home) for home in unsigned if home not in lost and (party(home) in held or home in committed)
    ]
    for first in range(0, len(void), BATCH):
        request = WithdrawReadings(slot_start_s=slots.start, homes=void[first : first + BATCH])
        await market.member("registrar").submit("metering:withdraw_signed", request)
    return SignedBills(salts, lost)


async def _commit(market: Market, start_s: int, vouched: Sequence[Vouched]) -> dict[str, str]:
    """Submit signatures, so that a refused one blocks no others; return the refusal codes by party id."""
    try:
        await commit(market.member("meters"), start_s, vouched)
    except Refused as refusal:
        if refusal.code not in (NotFound.code, InvalidArgument.code, MeterSignatureRefused.code):
            raise
        if half := len(vouched) // 2:
            return await _commit(market, start_s, vouched[:half]) | await _commit(
                market, start_s, vouched[half:]
            )
        log.warning("the ledger refuses a meter's signature", home=vouched[0].party_id, reason=str(refusal))
        return {vouched[0].party_id: refusal.code}
    return {}
