"""The grid operator delivers readings: on time, late, twice, corrected, outdated or impossible."""

from datetime import datetime

from tests.lives.actions import action
from tests.lives.model.street import DAY, IMPOSSIBLE, ZONE, MeterFile, counted_wh, days_from, hours_of, time_s
from tests.lives.model.world import FIRST_DAY
from tests.lives.outcomes import only_if, require

MAX_AGE_DAYS = 35
"""Nothing reaches further back, so that even after a stop the ledger can still correct its bills."""

PAST_DAYS = (-1, -2, -3, -5, -9, -16, -25, -MAX_AGE_DAYS)


def flats(life):
    return list(life.street.meters)


def new_file(life, flats_and_days, meter=None):
    """Return a file with the next number. It names the meters that the clerk has entered, or `meter`."""
    meters = {(flat, day): meter or life.street.meters[flat].on(day) for flat, day in flats_and_days}
    life.meter_files.append(MeterFile(len(life.meter_files), meters))
    return life.meter_files[-1]


def _text_of(file, factor=1):
    rows = ["meter,start,import_kwh,export_kwh"]
    for (flat, day), meter in file.meters.items():
        for start_s, (drawn_wh, fed_in_wh) in zip(
            hours_of(day), counted_wh(flat, day, file.number), strict=True
        ):
            start = datetime.fromtimestamp(start_s, ZONE).isoformat()
            rows.append(f"{meter},{start},{drawn_wh * factor / 1_000:.3f},{fed_in_wh / 1_000:.3f}")
    return "\n".join(rows) + "\n"


def put_into_inbox(life, day, some_flats):
    known = [(flat, day) for flat in some_flats if life.street.meters[flat].on(day)]
    if known:
        file = new_file(life, known)
        (life.market.folder / "readings").mkdir(exist_ok=True)
        (life.market.folder / "readings" / f"grid-{file.number:03d}.csv").write_text(_text_of(file))
        life.street.inbox.append(file)


def import_file(life, file, *, may_be_refused=False):
    path = life.save(f"grid-{file.number:03d}.csv", _text_of(file))
    life.clerk.write("readings", path, may_be_refused=may_be_refused)
    life.street.import_file(file)
    life.awaits_morning = True


def _lived_days(life, flat, first, last):
    """Return the past days between two days on which somebody has lived in a flat."""
    days = days_from(first, min(last, life.today - DAY))
    return [(flat, day) for day in days if flat in {home.flat for home in life.street.homes_on(day)}]


@action(4, writes=6, flat=flats, day=PAST_DAYS, days=(1, 2, 6))
def correct_readings(life, flat, day, days):
    lived = _lived_days(life, flat, life.day(day), life.day(day + days - 1))
    only_if(lived)
    import_file(life, new_file(life, lived))


def _missing(life, before):
    awaited = {key for file in life.street.inbox for key in file.meters}
    lived = [key for flat in flats(life) for key in _lived_days(life, flat, FIRST_DAY, before - DAY)]
    return [key for key in lived if not life.street.is_measured(*key) and key not in awaited]


def deliver_missing(life, before):
    if missing := _missing(life, before):
        import_file(life, new_file(life, missing))


@action(6, when=lambda life: _missing(life, life.today), writes=6)
def deliver_late_readings(life):
    deliver_missing(life, life.today)


def old_files(life):
    """Return the numbers of the files that may come again. Those that are outdated come more often."""
    street = life.street
    young = [
        file
        for file in life.meter_files
        if file not in street.inbox and all(day >= life.day(-MAX_AGE_DAYS) for _, day in file.meters)
    ]
    outdated = [file for file in young if any(street.readings.get(key) != file.number for key in file.meters)]
    return [file.number for file in (*outdated, *young[-1:])]


@action(4, writes=6, number=old_files)
def import_old_file(life, number):
    only_if(number in old_files(life))
    import_file(life, life.meter_files[number], may_be_refused=True)


@action(1, flat=flats, day=PAST_DAYS)
def import_impossible_readings(life, flat, day):
    """Import a day in Wh instead of kWh. It is held until a new file corrects it."""
    lived = _lived_days(life, flat, life.day(day), life.day(day))
    only_if(lived and not life.street.inbox)
    text = _text_of(MeterFile(-1, {lived[0]: life.street.meters[flat].on(life.day(day))}), factor=1_000)
    life.market.run("readings", life.save("in-wh.csv", text))
    life.street.readings[lived[0]] = IMPOSSIBLE
    life.awaits_morning = True


@action(1, flat=flats)
def import_future_readings(life, flat):
    tomorrow = life.day(1)
    only_if(flat in {home.flat for home in life.street.homes_on(tomorrow)})
    text = _text_of(MeterFile(-1, {(flat, tomorrow): life.street.meters[flat].on(tomorrow)}))
    life.market.run("readings", life.save("tomorrow.csv", text))
    require(not life.market.readings().get(time_s(tomorrow)), "readings", f"{tomorrow} has readings already")


@action(2, writes=8, flat=flats, day=(1, 0, -1, -4, -12), file_first=(False, True))
def change_meter(life, flat, day, file_first):
    """Enter a new meter from a midnight on. With `file_first`, its readings have come before that."""
    first, history = life.day(day), life.street.meters[flat]
    tenants = [home for home in life.street.tenants_of(flat) if home.first < first <= home.last]
    only_if(tenants and first > max(history.changes))
    meter = f"{flat.upper()}-{len(life.story)}"
    lived = _lived_days(life, flat, first, life.today)
    if file_first and lived:
        file = new_file(life, lived, meter)
        life.market.run("readings", life.save(f"grid-{file.number:03d}.csv", _text_of(file)))
    life.clerk.write("change-meter", tenants[0].name, meter, "--at", f"{first} 00:00", preview="--preview")
    life.street.change_meter(flat, first, meter)
    life.awaits_morning = True
