"""A folder out of a backup does not know which keys were used since; so none of them is used."""

import pytest

from chaincode.api.records import decode
from chaincode.existence.records import Received
from market.smart_meter.errors import MeterUnusable, NoKeyLeft, NotReceived
from market.smart_meter.meter import Meter, counter_path
from tests.chaincode.existence.world import RELAYER
from tests.market.smart_meter.fleet import ALWAYS, prepared, vouched
from tests.market.smart_meter.support import Backup, subject


@pytest.fixture
def epoch(folder, ledger):
    with Meter(folder) as meter:
        return vouched(meter, ledger, trees=2)


def receipts(folder, epoch, numbers):
    with Meter(folder) as meter:
        return [
            meter.receipt(epoch=epoch.number, subject=subject(n), energy_wh=n, received=ALWAYS)
            for n in numbers
        ]


def test_a_restored_meter_discards_its_trees(folder, epoch):
    receipts(folder, epoch, range(3))
    backup = Backup(folder)
    receipts(folder, epoch, range(3, 5))
    backup.restore()
    with Meter(folder) as meter:
        assert meter.discarded == 2
        assert meter.left(epoch.number) == 0
        with pytest.raises(NoKeyLeft, match="2 trees were discarded after a restored backup"):
            meter.receipt(epoch=epoch.number, subject=subject(9), energy_wh=9, received=ALWAYS)
        with pytest.raises(NoKeyLeft):
            meter.receipt(epoch=epoch.number, subject=subject(0), energy_wh=0, received=ALWAYS)


def test_what_was_discarded_stays_discarded(folder, epoch):
    backup = Backup(folder)
    receipts(folder, epoch, range(1))
    backup.restore()
    Meter(folder).close()
    with Meter(folder) as meter:
        assert meter.discarded == 0
        assert meter.left(epoch.number) == 0


def test_a_restored_meter_asks_for_no_other_trees_in_the_same_epoch(folder, epoch):
    backup = Backup(folder)
    receipts(folder, epoch, range(1))
    backup.restore()
    with Meter(folder) as meter:
        assert list(meter.questions(epoch, 2)) == []
        assert meter.signed_trees(epoch) == []


def test_a_restored_meter_has_trees_again_in_the_next_epoch(folder, ledger, epoch):
    backup = Backup(folder)
    receipts(folder, epoch, range(1))
    backup.restore()
    ledger.refill()
    with Meter(folder) as meter:
        following = vouched(meter, ledger)
        ledger.submit(
            RELAYER,
            "existence:spend",
            meter.receipt(epoch=following.number, subject=subject(7), energy_wh=7, received=ALWAYS),
        )


def test_a_restored_meter_signs_for_no_energy_that_it_may_have_signed_for(folder, ledger, epoch):
    backup, before = Backup(folder), range(epoch.starts_at_s + 900)
    receipts(folder, epoch, range(1))
    backup.restore()
    ledger.refill()
    with Meter(folder) as meter:
        following = vouched(meter, ledger)
        with pytest.raises(NotReceived):
            meter.receipt(epoch=following.number, subject=subject(7), energy_wh=1, received=before)


def test_a_meter_without_its_counter_counts_as_restored(folder, epoch):
    counter_path(folder).unlink()
    with Meter(folder) as meter:
        assert meter.discarded == 2


def test_a_backup_since_which_nothing_was_signed_is_as_good_as_the_folder(folder, epoch):
    backup = Backup(folder)
    backup.restore()
    with Meter(folder) as meter:
        assert meter.discarded == 0
        assert meter.left(epoch.number) == 32


def test_the_ledger_finds_out_a_meter_whose_counter_was_restored_too(folder, ledger, epoch):
    backup = Backup(folder)
    spent = receipts(folder, epoch, range(1))[0]
    ledger.submit(RELAYER, "existence:spend", spent)
    backup.restore(with_counter=True)
    with Meter(folder) as meter:
        assert meter.discarded == 0
        assert meter.heed(told(ledger)) == 2
        assert meter.left(epoch.number) == 0


def told(ledger):
    """What the ledger tells everybody who follows it."""
    return [decode(event.payload, Received) for event in ledger.events if event.name == "received"]


def test_receipts_that_are_ours_or_others_alarm_nobody(folder, ledger, epoch, tmp_path):
    ledger.submit(RELAYER, "existence:spend", receipts(folder, epoch, range(1))[0])
    other = prepared(tmp_path / "other", 1)
    with Meter(folder) as meter:
        assert meter.heed(told(ledger)) == 0
        assert meter.left(epoch.number) == 31
    with Meter(other) as meter:
        assert meter.heed(told(ledger)) == 0


def test_a_counter_that_is_none_is_named(folder, epoch):
    counter_path(folder).write_text("seven")
    with pytest.raises(MeterUnusable, match="holds no number"):
        Meter(folder)


def test_a_counter_may_stand_on_another_disk(tmp_path):
    away = tmp_path / "nvram" / "counter"
    folder = prepared(tmp_path / "meter", counter=away)
    assert away.stat().st_mode & 0o777 == 0o600
    with Meter(folder, counter=away) as meter:
        assert meter.discarded == 0
