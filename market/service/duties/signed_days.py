"""Submit meters' signatures for a day's bills to the ledger, and withdraw those that are no longer valid."""

from collections.abc import Collection, Mapping, Sequence
from datetime import date
from typing import NamedTuple

from chaincode.api import InvalidArgument, NotFound
from chaincode.api.versions import SIGNED_READINGS_WITHDRAWABLE
from chaincode.metering.errors import MeterSignatureRefused
from chaincode.metering.records import HomeBill, Vouched, WithdrawReadings
from chaincode.metering.records import Quality as Vouching
from market.billing.bills.signed_readings import BATCH, SignedReading, commit
from market.households.household import Household
from market.households.readings import Reading
from market.meter_files.curves.quality import Quality
from market.service.market import Market
from market.storage.records.certified_meters import CertifiedMeter, SignedDay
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
    present = {home: homes[home] for home in known if homes[home].takes_part(day)}

    salts = {}
    new = {}
    for home, household in present.items():
        meter = _only_meter(household, valid, slots)
        if meter is None or not _is_as_signed(known[home], days[meter.lfdi]):
            continue
        signed = days[meter.lfdi].reading
        if held.get(party(home)) == signed.digest:
            salts[party(home)] = signed.salt
        elif meter.installed_for == home and meter.installed_s <= slots.start:
            new[party(home)] = signed
    salts |= await _submit_signatures(market, slots.start, new)

    unsigned = [home for home in known if party(home) not in salts]
    estimated = [home for home in unsigned if home in present and not _is_measured(known[home])]
    lost = _with_unknown_signature(market, estimated, held, days)
    await _withdraw(market, slots.start, [home for home in unsigned if home not in lost], held, meters)
    return SignedBills(salts, lost)


def _only_meter(home: Household, valid: Mapping[str, CertifiedMeter], slots: range) -> CertifiedMeter | None:
    """Return a home's meter, if it is one of the `valid` ones and the home had no other meter that day."""
    periods = home.meters_between(slots.start, slots.stop)
    return valid.get(periods[0].meter) if len(periods) == 1 else None


def _is_measured(reading: Reading) -> bool:
    return min(reading.quality) >= Quality.MEASURED


def _is_as_signed(reading: Reading, signed: SignedDay) -> bool:
    return signed.reading.net_wh == reading.net_wh and _is_measured(reading)


def _with_unknown_signature(
    market: Market, homes: Sequence[str], held: Mapping[str, str], days: Mapping[str, SignedDay]
) -> list[str]:
    """Return the homes for which the ledger holds the digest of a signed reading that the records lack."""
    digests = {signed.reading.digest for signed in days.values()}
    unknown = {party_id for party_id, digest in held.items() if digest not in digests}
    return [home for home in homes if market.town.party(home) in unknown]


async def _submit_signatures(
    market: Market, start_s: int, readings: Mapping[str, SignedReading]
) -> dict[str, str]:
    """Submit the signatures of readings, and return the salts of the accepted ones; both are by party id."""
    salts = {party_id: signed.salt for party_id, signed in readings.items()}
    vouched = [
        Vouched(party_id=party_id, digest=signed.digest, signature=bytes.fromhex(signed.signature))
        for party_id, signed in readings.items()
    ]
    for first in range(0, len(vouched), BATCH):
        refusals = await _commit(market, start_s, vouched[first : first + BATCH])
        for party_id, code in refusals.items():
            del salts[party_id]
            if code == NotFound.code:  # such as after a move that was taken back
                market.records.change_meter(readings[party_id].lfdi, installed_for="")
    return salts


async def _withdraw(
    market: Market,
    start_s: int,
    homes: Sequence[str],
    held: Collection[str],
    meters: Sequence[CertifiedMeter],
) -> None:
    """Withdraw the signatures that the ledger may have for these homes."""
    party = market.town.party
    # A crash may have left a signature without its bill.
    committed = {meter.installed_for for meter in meters if meter.installed_s <= start_s}
    void = [party(home) for home in homes if party(home) in held or home in committed]
    for first in range(0, len(void), BATCH):
        request = WithdrawReadings(slot_start_s=start_s, homes=void[first : first + BATCH])
        await market.member("registrar").submit("metering:withdraw_signed", request)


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
