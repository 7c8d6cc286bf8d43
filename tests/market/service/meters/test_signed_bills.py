import asyncio
import json
import shutil
from contextlib import closing
from datetime import date, datetime, time, timedelta

import pytest

from chaincode.existence.records import MeterRef
from chaincode.metering.records import CommitReadings, Quality, Vouched
from chaincode.registry.records import Binding, CertificateStanding, ClientId
from identity.client import Refused
from identity.credentials import ClientIdentity, MeterIdentity, SigningKey
from identity.parsing import parse
from identity.wire import identity_pb2 as wire
from market.backup.restoring import RestoreOptions, restore
from market.backup.taking import back_up
from market.billing.bills.proof import check_proof
from market.billing.bills.statement import audit
from market.billing.customers import Language
from market.billing.pdf.invoice_sentences import day_sentences
from market.billing.wording import Wording
from market.commands.bill import proof_report
from market.inventory import update_inventory
from market.office.documents.bill_proofs import prove_bills
from market.office.homes.held_readings import list_held
from market.office.homes.moves import MeterChange, Move, change_meter, move
from market.readings.meter_enrolment import enrol_meters, revoke_meter
from market.service.contents import all_faults
from market.service.duties import bills
from market.storage.folder import Town
from market.storage.meter_periods import METERS
from tests.market.service.duties.invoiced_month import CUSTOMERS, invoices_of
from tests.market.service.meters.fitted import fitted, town_with_meter
from tests.market.service.town import (
    FIRST,
    bill_of,
    morning_after,
    opened,
    start_s,
    write_readings,
    write_registers,
)

pytestmark = pytest.mark.long

SECOND, THIRD, FOURTH, FIFTH = (FIRST + timedelta(days=more) for more in range(1, 5))
NANO_PER_WH_A_DAY = 19 * 200_000 + 5 * 350_000
"""What one Wh in each hour costs: 20 cents per kWh, and 35 in five of them."""


@pytest.fixture
def town(tmp_path):
    return town_with_meter(tmp_path / "town")


async def billed(market, home, day=FIRST):
    """Return who vouches for a bill, and the Wh in each hour that its amount pays for."""
    bill = await bill_of(market, home, day)
    return bill.quality, bill.amount_nano / NANO_PER_WH_A_DAY


async def wrong_bills(market, day):
    statements = market.records.statements(start_s(day), start_s(day) + 1)
    return [wrong for check in await audit(market.member("auditor"), statements) for wrong in check.wrong]


async def test_a_file_that_agrees_with_the_signed_net_energy_adds_the_registers(town):
    with (town.path / "tariff.yaml").open("a") as tariff:
        tariff.write("bill_both_registers: true\n")
    async with fitted(town) as own:
        await own.sign(FIRST, 0)
        for registers_kwh, two_way_wh in (((2, 2), 2_000), ((3, 3), 3_000), ((5, 1), 0)):
            write_registers(town.inbox / f"{two_way_wh}.csv", FIRST, AT1=registers_kwh, AT2=(1, 0))
            await morning_after(own.market, FIRST)
            await morning_after(own.market, FIRST)
            [statement] = own.market.records.statements(start_s(FIRST), start_s(SECOND), home="ann")
            assert sum(statement.billed_two_way_wh) == two_way_wh
            assert await billed(own.market, "ann") == (Quality.SIGNED, 0)
            assert await wrong_bills(own.market, FIRST) == []


async def test_the_meter_goes_before_a_file_which_shows_in_the_checks_and_counts_after_a_revocation(town):
    async with fitted(town) as own:
        market = own.market
        assert await own.sign(FIRST, 400) == 1
        write_readings(town.inbox / "first.csv", meters=["AT2"])
        assert "2 by their meters, 1 of them signed" in await morning_after(market, FIRST)
        assert await billed(market, "ann") == (Quality.SIGNED, 400)
        assert await billed(market, "bob") == (Quality.MEASURED, 500)
        assert own.warnings() == {}

        write_readings(town.inbox / "late.csv", meters=["AT1"], kwh="0.7")
        write_readings(town.inbox / "second.csv", SECOND, meters=["AT2"])
        await own.sign(SECOND, 300)
        await morning_after(market, SECOND)
        assert await billed(market, "ann") == (Quality.SIGNED, 400)
        assert await wrong_bills(market, FIRST) == []
        difference = "in 24/24 slots the file has 16.800 kWh, the meter 9.600"
        assert own.warnings() == {"contradicted_meters": f"AT1 on {FIRST} ({difference})"}

        market.records.change_household("ann", connection_kw=0.1)  # the signed days are now beyond it
        revoke_meter(town, market.records, own.record, now_s=own.now_s, distrust_from=FIRST)
        await morning_after(market, SECOND)
        market.records.change_household("ann", connection_kw=14)
        assert await own.sign(THIRD, 100) == 0
        write_readings(town.inbox / "third.csv", THIRD)
        await morning_after(market, THIRD)
        assert await billed(market, "ann") == (Quality.MEASURED, 700)
        assert await billed(market, "ann", SECOND) == (Quality.STATED, 300)
        assert await billed(market, "ann", THIRD) == (Quality.MEASURED, 500)
        assert await wrong_bills(market, FIRST) == []
        assert own.warnings()["revoked_meters"] == f"AT1, whose signatures count before {FIRST}"
        [certificate] = await asyncio.to_thread(list, own.service.list(town.member("registrar")))
        assert certificate.revoked_at_s


@pytest.mark.parametrize("where", ["identity service", "ledger"])
async def test_a_meter_that_is_revoked_elsewhere_keeps_its_earlier_days_and_signs_no_more(town, where):
    async with fitted(town) as own:
        await own.sign(FIRST, 400)
        if where == "ledger":
            await own.market.member("registrar").submit(
                "existence:revoke_meter", MeterRef(lfdi=own.meter.lfdi)
            )
        else:
            certificate_id = bytes.fromhex(ClientIdentity.load(own.meter.folder).client_id)
            reason = wire.REASON_KEY_COMPROMISE
            await asyncio.to_thread(
                own.service.revoke, town.member("registrar"), certificate_id, reason=reason
            )
        await morning_after(own.market, FIRST)
        assert await billed(own.market, "ann") == (Quality.SIGNED, 400)
        assert await own.sign(SECOND, 400) == 0
        assert own.warnings()["revoked_meters"] == f"AT1, whose signatures count before {SECOND}"


async def test_replayed_and_changed_readings_are_refused_and_the_first_counts_once(town):
    async with fitted(town) as own:
        await own.sign(FIRST, 400)
        await own.market.clock.wait_until(start_s(THIRD))
        first = json.loads(own.sent(FIRST))
        with own.meter.open() as meter:
            again = meter.read(slot_start_s=start_s(FIRST), slot_s=3_600, net_wh=[400] * 24)
        for changes, reason in [
            ({"net_wh": [1] * 24}, "the signature is not for"),
            ({"salt": "zz"}, "the signature is not for"),
            ({"slot_start_s": start_s(SECOND)}, "the signature is not for"),
            ({"slot_start_s": start_s(SECOND) + 3_600}, "not one whole day"),
            ({"slot_start_s": start_s(THIRD)}, "not over"),
            ({"slot_start_s": -(10**17)}, "of no day from"),
            ({"lfdi": "0" * 40}, "a clerk must enrol it"),
            ({"net_wh": "many"}, "net_wh"),
            (again._asdict() | {"signature": again.signature.hex()}, "has signed the day before"),
            ({}, "it came before"),
        ]:
            with pytest.raises(Refused, match=reason):
                await own.deliver(reading=json.dumps(first | changes).encode())
        with pytest.raises(Refused, match="tree is refused"):
            await own.deliver(
                tree=json.dumps({"epoch": 1, "tree": {"root": "0" * 64, "signatures": []}}).encode()
            )
        await morning_after(own.market, SECOND)
        assert await billed(own.market, "ann") == (Quality.SIGNED, 400)
        assert own.market.records.billed_homes(start_s(SECOND)) == set()
        assert f"AT1 on {FIRST} (it came before)" in own.warnings()["replayed_readings"]
        assert f"AT1 on {SECOND} (the signature is not" in own.warnings()["replayed_readings"]
        assert "signed_readings" not in own.warnings()  # whoever lacks the meter's key cannot blame the meter
        with own.meter.open() as meter:
            late = meter.read(slot_start_s=start_s(SECOND) + 3_600, slot_s=3_600, net_wh=[400] * 24)
        with pytest.raises(Refused, match="not one whole day"):
            await own.deliver(
                reading=json.dumps(late._asdict() | {"signature": late.signature.hex()}).encode()
            )
        assert f"AT1 on {SECOND} (it is not one whole day" in own.warnings()["signed_readings"]


async def test_a_move_that_is_entered_late_takes_signed_days_to_the_next_tenant(town):
    async with fitted(town) as own:
        market = own.market
        for day in (FIRST, SECOND):
            await own.sign(day, 400)
            await morning_after(market, day)
        move(town, market.records, Move(home="ann", last_day=FIRST, next_home="cleo"), today=THIRD, save=True)
        for day in (THIRD, FOURTH, FIFTH):
            await own.sign(day, 300)
            await morning_after(market, day)
        assert await billed(market, "ann") == (Quality.SIGNED, 400)
        assert await billed(market, "ann", SECOND) == (Quality.STATED, 0)
        assert await billed(market, "cleo", SECOND) == (Quality.MEASURED, 400)
        assert await billed(market, "cleo", FIFTH) == (Quality.SIGNED, 300)
        assert await wrong_bills(market, SECOND) == []
        assert market.records.due_days() == {}


async def test_a_meter_delivers_again_what_the_records_have_lost_and_the_bill_stays_meanwhile(town):
    async with fitted(town) as own:
        market = own.market
        await own.sign(FIRST, 400)
        write_readings(town.inbox / "first.csv", meters=["AT2"])
        await morning_after(market, FIRST)
        market.records.forget_signed(before_s=own.now_s)
        with market.records.transaction() as change, change.day(start_s(FIRST), ["ann"], METERS) as rows:
            rows.clear()
        write_readings(town.inbox / "guess.csv", meters=["AT1"], status="L3")
        assert "lack the signed readings of ann" in await morning_after(market, SECOND)
        assert await billed(market, "ann") == (Quality.SIGNED, 400)
        assert await own.sign(SECOND, 300) == 2
        assert "lack" not in await morning_after(market, THIRD)
        assert await billed(market, "ann") == (Quality.SIGNED, 400)
        assert await wrong_bills(market, FIRST) == []


async def test_a_signed_day_that_no_connection_could_carry_is_not_billed(town):
    async with fitted(town) as own:
        await own.sign(FIRST, 900_000)
        write_readings(town.inbox / "first.csv")
        await morning_after(own.market, FIRST)
        assert await billed(own.market, "ann") == (Quality.MEASURED, 500)
        assert [each.peak_kw for each in list_held(town, own.market.records).too_high] == [900]

        move(town, own.market.records, Move(home="ann", last_day=FIRST), today=SECOND, save=True)
        await own.sign(SECOND, 10**9)  # of an empty flat
        write_readings(town.inbox / "second.csv", SECOND)
        await morning_after(own.market, SECOND)
        move(town, own.market.records, Move(home="ann", next_home="cleo"), today=THIRD, save=True)
        assert "refuses" not in await morning_after(own.market, THIRD)
        assert await billed(own.market, "cleo", SECOND) == (Quality.MEASURED, 500)


async def test_a_meter_that_is_fitted_in_another_home_does_not_bring_its_earlier_days_along(town):
    async with fitted(town) as own:
        market = own.market
        await own.sign(FIRST, 4_000)
        await morning_after(market, FIRST)
        removal = MeterChange(home="ann", meter="AT9", at=datetime.combine(SECOND, time()))
        change_meter(town, market.records, removal, today=SECOND)
        assert own.warnings() == {"removed_meters": f"AT1 was taken out on {SECOND}, and is not revoked"}
        _, chain = market.records.meter_with_chain(own.meter.lfdi)
        enrol_meters(town, market.records, {"bob": chain}, now_s=own.now_s)
        assert own.warnings() == {}
        write_readings(town.inbox / "late.csv", meters=["AT2"])
        await own.sign(THIRD, 300)
        await morning_after(market, THIRD)
        assert await billed(market, "ann") == (Quality.MEASURED, 4_000)
        assert await billed(market, "bob") == (Quality.MEASURED, 500)
        assert await billed(market, "bob", THIRD) == (Quality.MEASURED, 300)


async def test_invoice_and_proof_name_the_signed_days_and_a_restored_market_takes_the_next(town, tmp_path):
    (town.path / "customers.yaml").write_text(CUSTOMERS)
    with closing(town.records()) as records:
        for home in ("ann", "bob"):
            records.change_household(home, since=FIRST, until=SECOND)
    async with fitted(town) as own:
        await own.sign(FIRST, 400)
        for day in (FIRST, SECOND):
            write_readings(town.inbox / f"{day}.csv", day, kwh="0.4")
            await morning_after(own.market, day)
        statements = own.market.records.statements(0, 2**40, home="ann")
        proof = await asyncio.to_thread(prove_bills, town, own.market.meters._endpoint, statements)
        proven = check_proof(proof, town.ledger().genesis().hash)
        assert [each.quality for each in proven.bills] == ["signed", "measured"]
        assert proven.wrong == []
        assert ("meter signed", str(FIRST)) in proof_report._lines(proven)
        _, issued = await invoices_of(own.market, date(2024, 7, 5))
        said = [" ".join(day_sentences(each, Wording(Language.ENGLISH, "EUR"))) for each in issued]
        assert ["Signed by your certified meter: 2 Jun" in each for each in said] == [True, False]
        assert "3 Jun" not in said[0]
    file = back_up(town, tmp_path / "backup.tar.gz").file
    shutil.rmtree(town.path)
    restore(file, town.path, RestoreOptions(), clock=lambda: start_s(date(2024, 7, 5)))
    assert not list(town.path.glob("meters/*.counter"))  # so the meter knows that it was restored
    async with fitted(Town(town.path)) as own:
        assert own.market.records.days_signed_by(own.meter.lfdi) == {start_s(FIRST)}
        assert await own.sign(date(2024, 7, 5), 100) == 1


async def test_a_home_cannot_bring_back_the_signature_of_its_revoked_meter(town, monkeypatch):
    async with fitted(town) as own:
        market = own.market
        await own.sign(FIRST, 10)
        write_readings(town.inbox / "first.csv", kwh="0.7")
        await morning_after(market, FIRST)
        sent, settle = json.loads(own.sent(FIRST)), bills.settle
        old = Vouched(party_id="town.ann", digest=sent["digest"], signature=bytes.fromhex(sent["signature"]))

        async def settle_after_ann(*arguments, **options):
            again = CommitReadings(slot_start_s=start_s(FIRST), readings=[old])
            await market.member("ann").submit("metering:commit_readings", again)
            return await settle(*arguments, **options)

        monkeypatch.setattr(bills, "settle", settle_after_ann)
        revoke_meter(town, market.records, own.record, now_s=own.now_s, distrust_from=FIRST)
        write_readings(town.inbox / "bob.csv", meters=["AT2"], kwh="0.1")
        await morning_after(market, SECOND)
        assert await billed(market, "ann") == (Quality.MEASURED, 700)
        assert await billed(market, "bob") == (Quality.MEASURED, 100)


async def enrol_at_service(own, meter):
    made_s = parse(meter.certificate).not_before_s
    await asyncio.to_thread(own.service.enrol, meter, manufactured_at_s=made_s, key=SigningKey.generate())


@pytest.mark.parametrize("where", ["market", "identity service", "ledger"])
async def test_a_revoked_meter_gets_no_other_certificate(town, where):
    async with fitted(town) as own:
        present = ClientIdentity.load(own.meter.folder)
        await own.market.clock.wait_until(start_s(FIRST))
        if where == "market":
            revoke_meter(town, own.market.records, own.record, now_s=own.now_s)
        elif where == "ledger":
            revoked = ClientId(client_id=present.client_id)
            await own.market.member("registrar").submit("registry:revoke_client", revoked)
        else:
            certificate_id, reason = bytes.fromhex(present.client_id), wire.REASON_KEY_COMPROMISE
            await asyncio.to_thread(
                own.service.revoke, town.member("registrar"), certificate_id, reason=reason
            )
        with pytest.raises(Refused, match="a meter that is not revoked"):
            await enrol_at_service(own, MeterIdentity.load(own.meter.folder))
        with pytest.raises(Refused, match="a meter that is not revoked"):
            await asyncio.to_thread(own.service.renew, present, key=SigningKey.generate())
        await morning_after(own.market, FIRST)
        assert await own.sign(SECOND, 4) == 0


async def test_only_a_meter_that_a_clerk_has_enrolled_gets_certificates(town, monkeypatch):
    async with fitted(town) as own:
        meter = MeterIdentity.load(own.meter.folder)
        await asyncio.to_thread(
            own.service.renew, ClientIdentity.load(own.meter.folder), key=SigningKey.generate()
        )
        await enrol_at_service(own, meter)
        monkeypatch.setattr(own.market.records, "meter_with_chain", lambda _: None)
        with pytest.raises(Refused, match="a clerk must enrol it first"):
            await enrol_at_service(own, meter)


@pytest.mark.parametrize("fault", ["is lost", "is cut off"])
async def test_a_lost_register_of_certificates_is_named_and_not_replaced_by_an_empty_one(town, fault):
    async with fitted(town):
        update_inventory(town.path)
    for file in (town.path / "identity").glob("identity.db*"):
        file.unlink()
    if fault == "is cut off":
        (town.path / "identity" / "identity.db").touch()
    async with opened(town) as market:
        await market.meters.keep_up()
        assert any(f"identity.db: {fault}" in each.sentence for each in market.tasks.checks())
    assert list(all_faults(town)) == ["identity/identity.db"]


async def test_a_revocation_ends_a_certificate_that_is_newer_than_the_register(town):
    async with fitted(town) as own:
        certificate = ClientIdentity.load(own.meter.folder)
    for file in town.path.glob("**/identity/identity.db*"):  # with its entry: the market goes on without it
        file.unlink()
    async with opened(town) as market:
        [meter] = market.records.certified_meters()
        revoke_meter(town, market.records, meter, now_s=int(market.clock.seconds()))
        await market.meters.keep_up()
        asked = Binding(party_id=town.party(f"meter-{meter.lfdi}"), client_id=certificate.client_id)
        found = await market.member("registrar").evaluate(
            "registry:read_standing", asked, CertificateStanding
        )
        assert not found.accepted
