from datetime import date
from itertools import islice

from market.local_time import local_time
from market.service.schedule import agenda, events_of
from market.storage.agenda import DONE, INCOMPLETE, WAITS, Duty, DutyResult
from market.storage.settings import MarketSettings

SETTINGS = MarketSettings(
    organisation="town", chain_id="town", time_zone="Europe/Vienna", tariff="mine", slot_minutes=60
)


def test_a_day_has_a_slot_for_each_of_its_hours_one_session_and_one_bill():
    for day, hours in ((date(2026, 3, 28), 24), (date(2026, 3, 29), 23), (date(2026, 10, 25), 25)):
        duties = [event.duty for event in events_of(SETTINGS, day)]
        assert duties.count(Duty.SLOT) == hours
        assert (duties.count(Duty.SESSION), duties.count(Duty.BILL)) == (1, 1)


def test_sessions_are_about_tomorrow_and_bills_about_yesterday():
    found = {event.duty: event for event in events_of(SETTINGS, date(2026, 12, 24))}
    assert local_time(found[Duty.SESSION].subject_s, SETTINGS.zone).date() == date(2026, 12, 25)
    assert local_time(found[Duty.BILL].subject_s, SETTINGS.zone).date() == date(2026, 12, 23)


def test_the_agenda_goes_on_after_the_event_that_was_done_last():
    events = list(islice(agenda(SETTINGS, after=(1_700_000_000, Duty.BILL)), 100))
    assert events == sorted(events)
    again = agenda(SETTINGS, after=(events[49].at_s, events[49].duty))
    assert list(islice(again, 50)) == events[50:]


def test_slots_of_a_short_stop_are_made_up_for():
    late = next(event for event in events_of(SETTINGS, date(2026, 12, 24)) if event.duty is Duty.SLOT)
    assert late.latest_s - late.at_s == 86_400


def test_joined_results_keep_the_worst_status_and_drop_empty_notes():
    done, incomplete = DutyResult("billed"), DutyResult("no readings", INCOMPLETE)
    assert DutyResult.join([incomplete, DutyResult(), done]) == DutyResult("no readings; billed", INCOMPLETE)
    assert DutyResult.join([incomplete, DutyResult(status=WAITS)]).status == WAITS
    assert DutyResult.join([]) == DutyResult("", DONE)
