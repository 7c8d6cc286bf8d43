import json
import subprocess
import sys
from collections import Counter
from hashlib import sha256

import ecdsa
import pytest
from ecdsa.util import sigdecode_string
from hypothesis import given, settings
from hypothesis import strategies as st

from chaincode.api.records import encode
from chaincode.existence.errors import KeySpent
from identity.credentials import SigningKey
from identity.errors import IdentityRejected, KeyFileError
from identity.existence import receipts
from identity.existence.receipts import P256_ORDER
from identity.existence.signers import OpenSslSigner, PortableSigner
from identity.signatures import VerifyingKey
from market.smart_meter.errors import AlreadyRead, AlreadyReceipted, MeterUnusable, NoKeyLeft, NotReceived
from market.smart_meter.meter import Meter
from tests.chaincode.existence import world
from tests.chaincode.existence.world import CHAIN, HOME, RELAYER, key_of
from tests.market.smart_meter.fleet import ALWAYS, publish, vouched


def subject(number):
    return sha256(bytes([number])).digest()


@pytest.fixture
def meter(folder):
    with Meter(folder) as meter:
        yield meter


@pytest.fixture
def epoch(meter, ledger):
    return vouched(meter, ledger, trees=2)


def test_every_receipt_of_all_trees_is_taken_by_the_ledger(meter, ledger, epoch):
    for number in range(32):
        receipt = meter.receipt(
            epoch=epoch.number, subject=subject(number), energy_wh=number, received=ALWAYS
        )
        ledger.submit(RELAYER, "existence:spend", receipt)
    with pytest.raises(NoKeyLeft) as ended:
        meter.receipt(epoch=epoch.number, subject=subject(32), energy_wh=1, received=ALWAYS)
    assert (ended.value.epoch, ended.value.discarded) == (1, 0)


def test_a_subject_has_one_receipt_however_often_it_is_asked_for(meter, ledger, epoch):
    first = meter.receipt(epoch=epoch.number, subject=subject(1), energy_wh=5, received=ALWAYS)
    assert meter.receipt(epoch=epoch.number, subject=subject(1), energy_wh=5, received=ALWAYS) == first
    assert meter.left(epoch.number) == 31
    ledger.submit(RELAYER, "existence:spend", first)
    with pytest.raises(KeySpent):
        ledger.submit(RELAYER, "existence:spend", first)


def test_a_subject_has_no_second_receipt_over_another_amount(meter, epoch):
    meter.receipt(epoch=epoch.number, subject=subject(1), energy_wh=5, received=ALWAYS)
    with pytest.raises(AlreadyReceipted) as refused:
        meter.receipt(epoch=epoch.number, subject=subject(1), energy_wh=6, received=ALWAYS)
    assert refused.value.energy_wh == 5
    with pytest.raises(AlreadyReceipted, match="for existence"):
        meter.receipt(epoch=epoch.number, subject=subject(1), energy_wh=5, contract="shop", received=ALWAYS)


def test_no_energy_is_receipted_twice(meter, epoch):
    """So nobody can pay for two commitments with one kilowatt-hour."""
    slot = range(epoch.starts_at_s + 900, epoch.starts_at_s + 1_800)
    meter.read(slot_start_s=slot.start, slot_s=900, net_wh=[1_000])
    about = {"epoch": epoch.number, "received": slot}
    first = meter.receipt(subject=subject(1), energy_wh=700, **about)
    with pytest.raises(NotReceived) as refused:
        meter.receipt(subject=subject(2), energy_wh=700, **about)
    assert refused.value.left_wh == 300
    meter.receipt(subject=subject(3), energy_wh=300, **about)
    assert meter.receipt(subject=subject(1), energy_wh=700, **about) == first


def test_a_receipt_counts_energy_of_slots_that_lie_in_its_time(meter, epoch):
    at_s = epoch.starts_at_s + 900
    meter.read(slot_start_s=at_s, slot_s=900, net_wh=[500, -400, 300])
    about = {"epoch": epoch.number, "subject": subject(1)}
    for received in (range(at_s, at_s + 2_699), range(at_s + 1, at_s + 2_700)):
        with pytest.raises(NotReceived):
            meter.receipt(energy_wh=800, received=received, **about)
    meter.receipt(energy_wh=800, received=range(at_s, at_s + 2_700), **about)


def test_a_reading_stays_as_it_is(meter):
    first = meter.read(slot_start_s=900, slot_s=900, net_wh=[5, 6])
    assert meter.read(slot_start_s=900, slot_s=900, net_wh=[5, 6, 7]).net_wh[:2] == first.net_wh
    for slot in ({"slot_start_s": 900, "slot_s": 900}, {"slot_start_s": 0, "slot_s": 1_000}):
        with pytest.raises(AlreadyRead):
            meter.read(**slot, net_wh=[1_000])


def test_keys_and_trees_are_taken_in_no_order(meter, epoch):
    used = [
        meter.receipt(epoch=epoch.number, subject=subject(n), energy_wh=1, received=ALWAYS) for n in range(16)
    ]
    assert [receipt.index for receipt in used] != sorted(receipt.index for receipt in used)
    assert [*Counter(receipt.root for receipt in used).values()] == [8, 8], "trees must take turns"


def test_a_tree_signs_nothing_before_it_is_published(meter, ledger):
    ledger.open()
    ledger.submit(RELAYER, "existence:request_trees", meter.ask(1, 1))
    ledger.advance_to(ledger.epoch().requests_until_s + 1)
    list(meter.questions(ledger.epoch(), 1))
    with pytest.raises(NoKeyLeft):
        meter.receipt(epoch=1, subject=subject(1), energy_wh=1, received=ALWAYS)


def test_questions_stay_the_same_until_they_are_answered(meter, ledger):
    ledger.open()
    ledger.submit(RELAYER, "existence:request_trees", meter.ask(1, 2))
    ledger.advance_to(ledger.epoch().requests_until_s + 1)
    epoch = ledger.epoch()
    asked = list(meter.questions(epoch, 2))
    assert [(each.tree, each.witness) for each in asked] == [
        (tree, drawn.lfdi) for tree in (0, 1) for drawn in epoch.witnesses
    ]
    assert {each.blinded for each in meter.questions(epoch, 2)} == {each.blinded for each in asked}
    for question in asked[:2]:
        meter.take_answer(question, key_of(epoch, question.witness).blind_sign(question.blinded))
    assert len(list(meter.questions(epoch, 2))) == 4
    assert meter.signed_trees(epoch) == []
    ledger.advance_to(epoch.answers_until_s + 1)
    assert [(each.tree, each.witness) for each in meter.questions(ledger.epoch(), 2)] == [
        (1, drawn.lfdi) for drawn in epoch.witnesses[:2]
    ]
    assert len(meter.signed_trees(ledger.epoch())) == 1
    publish(meter, ledger, ledger.epoch())


def test_a_meter_has_its_trees_while_some_witnesses_are_silent(meter, ledger):
    opened = ledger.open()
    ledger.submit(RELAYER, "existence:request_trees", meter.ask(1, 1))
    ledger.advance_to(opened.requests_until_s + 1)
    for question in list(meter.questions(ledger.epoch(), 1))[1:]:
        meter.take_answer(question, key_of(ledger.epoch(), question.witness).blind_sign(question.blinded))
    report = meter.report_silence(ledger.epoch())
    assert report.silent == [0]
    ledger.submit(RELAYER, "existence:report_silence", report)
    ledger.advance_to(opened.answers_until_s + 1)
    publish(meter, ledger, ledger.epoch())


def test_questions_that_a_crash_has_cut_short_are_all_asked(meter, ledger, monkeypatch):
    opened = ledger.open()
    ledger.submit(RELAYER, "existence:request_trees", meter.ask(1, 1))
    ledger.advance_to(opened.requests_until_s + 1)
    epoch, keep, kept = ledger.epoch(), meter._store.keep_question, []

    def cut_short(question):
        if kept:
            raise KeyboardInterrupt
        kept.append(question)
        keep(question)

    monkeypatch.setattr(meter._store, "keep_question", cut_short)
    with pytest.raises(KeyboardInterrupt):
        next(iter(meter.questions(epoch, 1)))
    monkeypatch.undo()
    assert [each.witness for each in meter.questions(epoch, 1)] == [each.lfdi for each in epoch.witnesses]


def test_what_a_witness_sees_is_nothing_that_is_ever_published(meter, ledger):
    ledger.open()
    ledger.submit(RELAYER, "existence:request_trees", meter.ask(1, 1))
    ledger.advance_to(ledger.epoch().requests_until_s + 1)
    epoch = ledger.epoch()
    asked = list(meter.questions(epoch, 1))
    for question in asked:
        meter.take_answer(question, key_of(epoch, question.witness).blind_sign(question.blinded))
    ledger.advance_to(epoch.answers_until_s + 1)
    epoch = ledger.epoch()
    (tree,) = meter.signed_trees(epoch)
    publish(meter, ledger, epoch)
    published = b"".join(ledger.contract_state().values())
    for question in asked:
        assert bytes.fromhex(tree.root) not in question.blinded
        assert question.blinded not in tree.signatures
    assert meter.lfdi.encode() not in b"".join(
        value for key, value in ledger.contract_state().items() if key.startswith("tree/")
    )
    assert tree.root.encode() in published


def test_a_witness_that_answers_wrongly_is_not_believed(meter, ledger):
    ledger.open()
    ledger.submit(RELAYER, "existence:request_trees", meter.ask(1, 1))
    ledger.advance_to(ledger.epoch().requests_until_s + 1)
    question = next(iter(meter.questions(ledger.epoch(), 1)))
    with pytest.raises(IdentityRejected):
        meter.take_answer(question, bytes(255) + b"\x02")
    assert len(list(meter.questions(ledger.epoch(), 1))) == 3


def test_a_question_is_signed_by_the_meter_that_it_names(meter, ledger):
    ledger.open()
    ledger.submit(RELAYER, "existence:request_trees", meter.ask(1, 1))
    ledger.advance_to(ledger.epoch().requests_until_s + 1)
    question = next(iter(meter.questions(ledger.epoch(), 1)))
    VerifyingKey(world.meter(0).public_key.spki).verify(question.signature, question.statement)


def test_a_reading_is_signed_under_the_meters_own_name(meter):
    reading = meter.read(slot_start_s=900, slot_s=1_800, net_wh=[-250, 3])
    digest = receipts.reading_digest([-250, 3], reading.salt)
    signed = receipts.reading_statement(CHAIN, lfdi=meter.lfdi, slot_start_s=900, slot_s=1_800, digest=digest)
    VerifyingKey(world.meter(0).public_key.spki).verify(reading.signature, signed)


def test_a_meter_can_vouch_itself(meter, ledger):
    key = world.samples.witness_key(7)
    ledger.submit(HOME, "existence:enlist", meter.enlist(key.blind_key, version=10**15))


def test_one_process_at_a_time_has_a_meter(folder, meter):
    with pytest.raises(MeterUnusable, match="another process"):
        Meter(folder)


def test_a_folder_is_prepared_once_and_needs_a_key(tmp_path, folder):
    with pytest.raises(MeterUnusable, match="prepared already"):
        Meter.prepare(folder, chain_id=CHAIN)
    with pytest.raises(MeterUnusable, match="issue-meter"):
        Meter.prepare(tmp_path / "nothing", chain_id=CHAIN)
    with pytest.raises(MeterUnusable, match="wattloom meter prepare"):
        Meter(tmp_path / "nothing")


def test_files_are_for_their_owner_alone(folder, meter):
    for path in (folder / "meter.db", folder / "meter.key", folder.with_name("meter.counter")):
        assert path.stat().st_mode & 0o077 == 0


def test_a_key_that_others_may_read_is_refused(folder):
    (folder / "meter.key").chmod(0o640)
    with pytest.raises(KeyFileError, match="chmod 600"):
        Meter(folder)


def test_an_encrypted_meter_opens_with_its_password(tmp_path):
    folder = tmp_path / "locked"
    world.meter(1).save(folder, password="secret")
    Meter.prepare(folder, chain_id=CHAIN)
    with Meter(folder, password="secret") as meter:
        assert meter.lfdi == world.meter(1).lfdi
    with pytest.raises(KeyFileError, match="passphrase is wrong or missing"):
        Meter(folder)


WITHOUT_OPENSSL = """
import sys
for name in ("cryptography", "_ssl", "ssl"):
    sys.modules[name] = None
from pathlib import Path
from chaincode.api.records import encode
from market.smart_meter.meter import Meter
folder, epoch, subject = sys.argv[1:]
with Meter(Path(folder), keys="portable") as meter:
    about = {"epoch": int(epoch), "subject": bytes.fromhex(subject), "received": range(10**10)}
    receipt = meter.receipt(**about, energy_wh=7)
sys.stdout.buffer.write(encode(receipt))
"""


@settings(max_examples=25, deadline=None)
@given(scalar=st.integers(1, P256_ORDER - 1), message=st.binary(max_size=100))
def test_both_profiles_give_the_same_key_and_the_same_signature(scalar, message):
    theirs, ours = OpenSslSigner(scalar), PortableSigner(scalar)
    assert theirs.spki == ours.spki
    assert theirs.sign(message) == ours.sign(message)
    VerifyingKey(ours.spki).verify(ours.sign(message), message)
    oracle = ecdsa.VerifyingKey.from_der(theirs.spki)
    assert oracle.verify(theirs.sign(message), message, hashfunc=sha256, sigdecode=sigdecode_string)


def test_both_profiles_read_the_same_key_file():
    pem = SigningKey.generate().to_pem()
    assert OpenSslSigner.read_scalar(pem) == PortableSigner.read_scalar(pem)


def test_the_portable_profile_says_what_it_cannot_read():
    with pytest.raises(KeyFileError, match="encrypted"):
        PortableSigner.read_scalar(SigningKey.generate().to_pem("secret"))
    with pytest.raises(KeyFileError, match="encrypted"):
        PortableSigner.read_scalar(SigningKey.generate().to_pem(), "secret")
    with pytest.raises(KeyFileError, match="cannot be read"):
        PortableSigner.read_scalar(b"-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n")
    with pytest.raises(KeyFileError, match="P-256"):
        PortableSigner.read_scalar(ecdsa.SigningKey.generate(ecdsa.NIST384p).to_pem())


def test_an_encrypted_key_takes_its_password():
    key = SigningKey.generate()
    assert OpenSslSigner.read_scalar(key.to_pem("secret"), "secret") == OpenSslSigner.read_scalar(
        key.to_pem()
    )
    with pytest.raises(KeyFileError, match="passphrase is wrong or missing"):
        OpenSslSigner.read_scalar(key.to_pem("secret"), "wrong")


def test_a_password_for_a_key_that_needs_none_does_no_harm():
    pem = SigningKey.generate().to_pem()
    assert OpenSslSigner.read_scalar(pem, "secret") == OpenSslSigner.read_scalar(pem)


def test_a_meter_without_openssl_signs_the_same_receipts(folder, ledger):
    with Meter(folder) as meter:
        epoch = vouched(meter, ledger)
    subject = sha256(b"a commitment").hexdigest()
    command = [sys.executable, "-c", WITHOUT_OPENSSL, str(folder), str(epoch.number), subject]
    portable_receipt = subprocess.run(command, capture_output=True, check=True).stdout
    with Meter(folder) as meter:
        receipt = meter.receipt(
            epoch=epoch.number, subject=bytes.fromhex(subject), energy_wh=7, received=ALWAYS
        )
    assert json.loads(portable_receipt) == json.loads(encode(receipt))


def test_the_command_signs_without_openssl(folder, ledger):
    with Meter(folder) as meter:
        epoch = vouched(meter, ledger)
    words = ["receipt", folder, "--epoch", epoch.number, "--subject", "ab" * 32, "--energy-wh", 5]
    words += ["--starts-at-s", 0, "--ends-at-s", 10**10]
    signed = json.loads(without_openssl("meter", *words, "--keys", "portable").stdout)
    with Meter(folder) as meter:
        assert signed == json.loads(
            encode(
                meter.receipt(
                    epoch=epoch.number, subject=bytes.fromhex("ab" * 32), energy_wh=5, received=ALWAYS
                )
            )
        )
    assert "collect" not in without_openssl("meter", "--help").stdout


def without_openssl(*words):
    script = (
        "import sys\nfor name in ('cryptography', '_ssl', 'ssl'):\n    sys.modules[name] = None\n"
        "from wattloom.cli import main\nmain()"
    )
    command = [sys.executable, "-c", script, *map(str, words)]
    return subprocess.run(command, capture_output=True, check=True, text=True)


def test_a_meter_without_openssl_has_its_trees_vouched_for(folder, ledger):
    with Meter(folder, keys="portable") as meter:
        epoch = vouched(meter, ledger)
        assert meter.left(epoch.number) == 16
