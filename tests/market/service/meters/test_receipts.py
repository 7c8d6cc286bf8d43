"""A meter in a folder of its own fetches the market's requests, and signs at most what it has measured."""

from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

from chaincode.existence.records import Spend
from identity.service import errors
from identity.service.statements import reporting
from identity.verify import verify_receipt
from identity.wire import identity_pb2 as wire
from market.service.meters import receipts
from market.service.meters.receipts import ReceiptRequests
from market.smart_meter.errors import MeterError
from market.smart_meter.meter import Meter
from market.smart_meter.receipt_messages import MeterReport, Readiness, ReceiptRequest, ReceiptState
from market.smart_meter.running import RunningMeter, _read_requests
from market.storage.records.certified_meters import CertifiedMeter
from tests.chaincode.existence import world
from tests.market.smart_meter.fleet import prepared, vouched
from tests.market.smart_meter.support import Backup, subject

NOON_S = 1_800_000_000
LFDI = world.meter(0).lfdi
KEY = world.meter(0).key.public_key.spki
RECORD = CertifiedMeter(lfdi=LFDI, meter="AT1", serial="m-0", manufacturer="acme", enrolled_s=0)


class Service:
    """Stands in for the gRPC connection, and keeps every call."""

    stub = SimpleNamespace(SignReceipts=None)

    def __init__(self):
        self.requests, self.calls = ReceiptRequests(), []

    def call(self, _method, request):
        self.calls.append(request)
        return self.requests.answer(request, KEY)


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now_s=0.0)
    monkeypatch.setattr(receipts, "time", SimpleNamespace(monotonic=lambda: clock.now_s))
    return clock


@pytest.fixture
def service(clock):
    return Service()


@pytest.fixture
def meter(tmp_path):
    """A meter with 16 keys that has drawn 300 Wh from noon, and then fed in 100 Wh."""
    folder = prepared(tmp_path / "meter")
    with Meter(folder) as opened:
        vouched(opened, world.World())
        opened.read(slot_start_s=NOON_S, slot_s=900, net_wh=[300, -100])
    return RunningMeter(folder)


def request(number, most_wh, slots=2):
    times = {"starts_at_s": NOON_S, "ends_at_s": NOON_S + 900 * slots}
    return ReceiptRequest(epoch=1, subject=subject(number).hex(), most_wh=most_wh, **times)


def signed(meter, service, asked):
    service.requests.ask(LFDI, asked)
    meter.sign_receipts(service)
    return service.requests.ask(LFDI, asked)


def call_of(report, nonce, signer=None):
    content = report if isinstance(report, bytes) else msgspec.json.encode(report)
    lfdi = bytes.fromhex(LFDI)
    signature = (signer or world.meter(0)).sign(reporting(nonce, lfdi, content))
    return wire.SignReceiptsRequest(nonce=nonce, lfdi=lfdi, report=content, signature=signature)


def nonce_of(service):
    return service.requests.answer(call_of(MeterReport(), b""), KEY).nonce


def test_all_receipts_together_have_no_more_than_the_meter_has_measured(meter, service):
    made = [signed(meter, service, request(number, 200)) for number in range(3)]
    assert [each.energy_wh for each in made] == [200, 100, 0]
    assert len({each.public_key for each in made}) == 3
    assert service.requests.keys_left(LFDI, 1) == 13
    root = bytes.fromhex(made[0].root)
    verify_receipt(made[0].receipt(), chain_id=world.CHAIN, contract="escrow", root=root, depth=4)


def test_a_request_stays_open_until_the_meter_has_read_its_whole_time(meter, service):
    assert signed(meter, service, request(1, 1_000, slots=3)) is None
    with meter.open() as opened:
        opened.read(slot_start_s=NOON_S + 1_800, slot_s=900, net_wh=[50])
    assert signed(meter, service, request(1, 1_000, slots=3)).energy_wh == 350


def test_after_both_sides_have_restarted_the_same_receipt_comes_again_and_takes_no_key(meter, service):
    first = signed(meter, service, request(1, 200))
    restarted = Service()
    assert signed(RunningMeter(meter.folder), restarted, request(1, 200)) == first
    assert restarted.requests.keys_left(LFDI, 1) == 15


def test_a_key_signs_no_second_amount_and_such_a_request_holds_up_no_other(meter, service):
    signed(meter, service, request(1, 200))
    restarted = Service()
    assert signed(meter, restarted, request(1, 50)) is None
    assert signed(meter, restarted, request(2, 50)).energy_wh == 50


def test_a_meter_that_was_restored_signs_nothing_and_reports_no_keys(meter, service):
    backup = Backup(meter.folder)
    signed(meter, service, request(1, 200))
    backup.restore()
    assert signed(meter, service, request(2, 200)) is None
    assert service.requests.keys_left(LFDI, 1) == 0


def test_a_replayed_call_gets_no_requests_and_does_not_pass_for_a_running_meter(meter, service, clock):
    meter.sign_receipts(service)
    clock.now_s += 41
    service.requests.ask(LFDI, request(1, 200))
    for requests in (service.requests, ReceiptRequests()):
        answers = [requests.answer(call, KEY) for call in service.calls]
        assert {(each.accepted, each.requests) for each in answers} == {(False, b"")}
        assert requests.keys_left(LFDI, 1) == 0
    assert meter.sign_receipts(service) == 1


def test_only_the_meter_itself_can_fetch_its_requests(service):
    nonce = nonce_of(service)
    with pytest.raises(errors.NotPossessed):
        service.requests.answer(call_of(MeterReport(), nonce, world.meter(1)), KEY)
    changed = call_of(MeterReport(), nonce)
    changed.report = b'{"keys_left": {"1": 16}}'
    with pytest.raises(errors.NotPossessed):
        service.requests.answer(changed, KEY)


@pytest.mark.parametrize("report", [b"", b"[]", b'{"receipts": [{}]}', b'{"x": ' + b"[" * 30_000, b'{"\xff'])
def test_a_report_that_cannot_be_read_is_refused(service, report):
    with pytest.raises(errors.BadRequest):
        service.requests.answer(call_of(report, nonce_of(service)), KEY)


def test_a_receipt_counts_only_for_its_own_request_and_up_to_the_agreed_energy(meter, service):
    receipt: Spend = signed(meter, service, request(1, 200))
    restarted = Service()
    asked = [request(1, 199), request(2, 200)]
    for each in asked:
        restarted.requests.ask(LFDI, each)
    restarted.requests.ask("ab" * 20, request(1, 200))
    restarted.requests.answer(call_of(MeterReport(receipts=[receipt]), nonce_of(restarted)), KEY)
    assert [restarted.requests.ask(LFDI, each) for each in asked] == [None, None]
    assert restarted.requests.ask("ab" * 20, request(1, 200)) is None


def test_a_request_that_no_trader_repeats_is_dropped(meter, service, clock):
    service.requests.ask(LFDI, request(1, 200))
    clock.now_s += 301
    assert meter.sign_receipts(service) == 0


def test_a_meter_refuses_requests_that_it_cannot_read(meter):
    answer = wire.SignReceiptsResponse(accepted=True, requests=msgspec.json.encode([request(1, -5)]))
    with pytest.raises(MeterError, match="cannot be read"):
        meter.sign_receipts(SimpleNamespace(stub=Service.stub, call=lambda *_: answer))


def test_a_meter_that_declines_signs_nothing_and_tells_nothing_of_its_keys(meter, service):
    service.requests.ask(LFDI, request(1, 200))
    meter.decline_receipts(service)
    assert service.requests.ask(LFDI, request(1, 200)) is None
    assert service.requests.keys_left(LFDI, 1) == 0
    assert service.requests.readiness(RECORD, [], now_s=0).state is ReceiptState.DECLINES


def test_a_meter_counts_as_stopped_after_40_seconds_also_across_a_restart(service, clock):
    ready = replace(RECORD, readiness=Readiness(ReceiptState.READY))
    clock.now_s = 40
    assert service.requests.readiness(ready, [], now_s=0).state is ReceiptState.READY
    clock.now_s = 41
    assert service.requests.readiness(ready, [], now_s=0).state is ReceiptState.STOPPED
    assert service.requests.readiness(RECORD, [], now_s=0).state is ReceiptState.UNHEARD


RUNNING = SimpleNamespace(number=1, requests_until_s=0, starts_at_s=1_000, ends_at_s=9_000)
COMING = SimpleNamespace(number=2, requests_until_s=5_000, starts_at_s=9_000, ends_at_s=17_000)


@pytest.mark.parametrize(
    ("keys_left", "epochs", "now_s", "expected"),
    [
        ({1: 1}, [RUNNING, COMING], 2_000, Readiness(ReceiptState.READY)),
        ({1: 0}, [RUNNING, COMING], 2_000, Readiness(ReceiptState.AWAITS_KEYS, 9_000)),
        ({2: 16}, [RUNNING, COMING], 8_000, Readiness(ReceiptState.AWAITS_KEYS, 9_000)),
        ({}, [RUNNING, COMING], 8_000, Readiness(ReceiptState.AWAITS_KEYS, 17_000)),
        ({}, [RUNNING], 2_000, Readiness(ReceiptState.AWAITS_KEYS, 9_000)),
        ({}, [], 2_000, Readiness(ReceiptState.AWAITS_WITNESSES)),
    ],
)
def test_a_meter_without_a_key_gets_the_time_of_its_next_keys(service, keys_left, epochs, now_s, expected):
    service.requests.answer(call_of(MeterReport(keys_left=keys_left), nonce_of(service)), KEY)
    assert service.requests.readiness(RECORD, epochs, now_s=now_s) == expected


@pytest.mark.parametrize("slots", [0, -1])
def test_a_request_that_does_not_end_after_its_start_is_refused(slots):
    fields = msgspec.to_builtins(request(1, 100)) | {"ends_at_s": NOON_S + 900 * slots}
    with pytest.raises(MeterError, match="ends_at_s must be after starts_at_s"):
        _read_requests(msgspec.json.encode([fields]))
