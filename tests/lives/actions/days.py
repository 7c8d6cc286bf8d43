"""Days pass, while the service runs or is stopped."""

from tests.lives import checks
from tests.lives.actions import action, is_running
from tests.lives.actions.purses import finish_trades, has_open_trades
from tests.lives.actions.readings import MAX_AGE_DAYS, deliver_missing, put_into_inbox
from tests.lives.model.street import DAY, days_from, time_s

STEPS_HOUR = 13
"""People act from this hour on, when the morning's bills are made and the next day is opened."""

MAX_STOP_DAYS = 10


def flats_or_none(life):
    return [None] * 12 + list(life.street.meters)


@action(22, writes=40, days=(1, 1, 1, 2, 2, 3, 5, 8, 13), silent=flats_or_none)
def wait(life, days, silent=None):
    """Let days pass. Each night, the grid operator delivers the readings of all flats but a `silent` one."""
    last = life.day(days)
    deliver_missing(life, before=last - MAX_AGE_DAYS * DAY)
    undelivered = days_from(life.today, last - DAY)

    def deliver(morning):
        while undelivered and undelivered[0] < morning:
            put_into_inbox(life, undelivered.pop(0), [flat for flat in life.street.meters if flat != silent])

    if is_running(life):
        _close_order_books(life)
        if has_open_trades(life):  # their meters get the readings with the next morning
            work_until(life, time_s(life.day(1), STEPS_HOUR), before_morning=deliver)
            finish_trades(life)
        work_until(life, time_s(last, STEPS_HOUR), before_morning=deliver)
    else:
        deliver(last)
        life.market.move_clock(time_s(last, STEPS_HOUR))
        if last - life.last_morning > MAX_STOP_DAYS * DAY:
            start_service(life)


def _close_order_books(life):
    """Stop the clock before each ordered hour, because a book clears only before its slot begins."""
    for start_s, trade in sorted(life.street.orders.items()):
        if life.market.now_s < start_s:
            life.market.move_clock(start_s - 60)
            life.street.trades[start_s] = trade
    life.street.orders.clear()


def work_until(life, until_s, **options):
    """Let the service do its duties. If it is killed, it starts again."""
    if life.market.service.work_until(until_s, killed_at=life.clerk.killed_at, **options):
        life.clerk.note_kill()
        life.market.stop()
        life.market.start()
        life.market.service.work_until(until_s, **options)
    if life.today > life.last_morning:
        life.last_morning = life.today
        life.awaits_morning = False
        life.street.import_inbox()
    checks.note_opened_days(life)


@action(2, when=is_running)
def stop_service(life):
    life.market.stop()


@action(8, when=lambda life: not is_running(life), writes=40)
def start_service(life):
    life.market.start()
    work_until(life, life.market.now_s)
