"""Moves and changes of meters in the records; `test_late_bills` has what the ledger makes of them."""

import json
from contextlib import closing
from datetime import UTC, date, datetime, timedelta
from functools import partial
from zoneinfo import ZoneInfo

import pytest
from typer.testing import CliRunner

from identity.parsing import parse
from market.billing.customers import Customer
from market.commands.market.main import app
from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import SlotCalendar, time_zone
from market.meter_files.curves.quality import Quality
from market.office.homes.moves import MeterChange, Move, _slot_start_s, change_meter, move
from market.readings.day_readings import readings_of
from market.readings.file_import import take_file
from market.readings.inbox import file_notes, import_inbox
from market.service.duties.erasure import ask_for_erasure
from market.storage.agenda import Duty, Event
from market.storage.folder import Town
from market.storage.meter_periods import METERS, keep_readings, require_own_meters
from market.storage.refusals import ChangeRefused, RefusalReason
from tests.market.service.duties.invoiced_month import CUSTOMERS
from tests.market.service.town import FIRST, ZONE, make_town, start_s, write_readings

DAYS = [FIRST + timedelta(days=number) for number in range(5)]
TODAY = DAYS[-1] + timedelta(days=1)
HOMES = (
    Household(home="ann", meter="AT1", since=FIRST),
    Household(home="bob", meter="AT2", feed_in_meter="AT3"),
)


class Clerk:
    def __init__(self, town, records):
        self.town, self.records = town, records

    def hand_in(self, day, meters, kwh, name="file.csv"):
        (self.town.inbox / name).parent.mkdir(parents=True, exist_ok=True)
        write_readings(self.town.inbox / name, day, meters=meters, kwh=kwh)
        return import_inbox(self.town, self.records)

    def move(self, home="ann", today=TODAY, save=True, **fields):
        return move(self.town, self.records, Move(home=home, **fields), today=today, save=save)

    def change(self, meter, day, hour, home="ann", minute=0, **fields):
        at = datetime(day.year, day.month, day.day, hour, minute, tzinfo=ZONE)
        return change_meter(
            self.town, self.records, MeterChange(home=home, meter=meter, at=at, **fields), today=TODAY
        )

    def hours(self, home, day):
        found = readings_of(self.town, self.records, day).known.get(home)
        return found and found.net_wh

    def kept(self, home):
        """Return the Wh in the first hour of each day that the records have of a home, as its export does."""
        found = self.records.readings(0, 2**40, source=Source.METER, home=home)
        return [found[start_s(day)][home].net_wh[0] if start_s(day) in found else None for day in DAYS]


@pytest.fixture
def clerk(tmp_path):
    town = make_town(tmp_path / "town", HOMES)
    town.tariffs.add(town.stated_tariff(), FIRST)
    with closing(town.records()) as records:
        yield Clerk(town, records)


@pytest.fixture
def read(clerk):
    """Ann's meter has counted 100 Wh an hour on the first day, 200 on the second, and so on."""
    for number, day in enumerate(DAYS, 1):
        clerk.hand_in(day, ["AT1"], f"0.{number}")
    return clerk


def test_readings_follow_a_move_through_every_correction_and_none_is_lost(read):
    live = {"ann": Reading(net_wh=[7] * 24)}
    read.records.put_readings(start_s(DAYS[3]), live, source=Source.LIVE)
    assert read.move(last_day=DAYS[1], next_home="cleo", save=False).days == DAYS[2:]
    assert read.kept("ann") == [100, 200, 300, 400, 500]
    assert not (read.town.keys / "cleo").exists()

    read.move(last_day=DAYS[1])
    assert read.kept("ann") == [100, 200, None, None, None]
    read.move(next_home="cleo", next_first_day=DAYS[3])
    assert read.kept("cleo") == [None, None, None, 400, 500]
    assert read.records.readings(0, 2**40, source=Source.LIVE) == {}
    read.move(last_day=DAYS[0], next_home="cleo")
    assert (read.kept("ann"), read.kept("cleo")) == ([100, *[None] * 4], [None, 200, 300, 400, 500])

    [ann, cleo] = read.move(stays=True).homes
    assert ann.until is None
    assert cleo.is_taken_back is True
    assert (read.kept("ann"), read.kept("cleo")) == ([100, 200, 300, 400, 500], [None] * 5)
    assert read.records.readings(0, 2**40, source=Source.LIVE) == {start_s(DAYS[3]): live}
    read.move(last_day=DAYS[3], next_home="cleo")
    assert read.kept("cleo") == [None, None, None, None, 500]


def test_what_a_tenant_has_handed_in_never_counts_for_the_next_and_returns_if_the_move_is_undone(clerk):
    for day in DAYS[1:4]:
        clerk.hand_in(day, ["AT1"], "9", "homes/ann/own.csv")
    clerk.hand_in(DAYS[2], ["AT1"], "0.3")
    estimate = {"AT1": Reading(net_wh=[400] * 24, quality=[Quality.ESTIMATED] * 24)}
    with clerk.records.transaction() as change, change.day(start_s(DAYS[3]), ["ann"], METERS) as rows:
        keep_readings(rows, estimate, HOMES, DAYS[3], clerk.town.settings.slots_of(DAYS[3]))
    assert clerk.kept("ann") == [None, 9000, 300, 400, None]
    clerk.move(last_day=DAYS[0], next_home="cleo")
    assert (clerk.kept("ann"), clerk.kept("cleo")) == ([None] * 5, [None, None, 300, 400, None])
    clerk.hand_in(DAYS[1], ["AT1"], "0", "homes/cleo/own.csv")
    assert clerk.kept("cleo")[1] == 0
    clerk.move(stays=True)
    assert clerk.kept("ann") == [None, 9000, 300, 400, None]


def test_a_feed_in_meters_values_that_a_tenant_has_handed_in_stay_its_own(clerk):
    clerk.hand_in(DAYS[1], ["AT2", "AT3"], "2", "homes/bob/own.csv")
    clerk.move("bob", last_day=DAYS[0], next_home="cleo")
    assert clerk.records.readings(0, 2**40, source=Source.FEED_IN_METER) == {}
    clerk.move("bob", stays=True)
    found = clerk.records.readings(0, 2**40, source=Source.FEED_IN_METER)
    assert found[start_s(DAYS[1])]["bob"].net_wh == [-2000] * 24


def test_a_home_that_is_added_late_gets_what_its_meter_counted_while_the_flat_was_empty(clerk):
    clerk.town.change_home(clerk.records, "ann", until=FIRST, meter=None, today=TODAY)
    clerk.hand_in(DAYS[2], ["AT1", "AT2"], "0.3")
    clerk.hand_in(DAYS[2], ["AT9"], "0.9", "new.csv")
    homes = [
        Household(home=home, meter=meter, since=DAYS[1]) for home, meter in (("cleo", "AT1"), ("dan", "AT9"))
    ]
    clerk.town.add_homes(homes, now_s=start_s(TODAY))
    assert list(map(str, import_inbox(clerk.town, clerk.records))) == ["new.csv is taken again"]
    assert (clerk.kept("cleo")[2], clerk.kept("dan")[2]) == (300, 900)
    assert file_notes(clerk.town, 9) == ([], 0)


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"home": "nobody", "last_day": FIRST}, RefusalReason.NO_HOME),
        ({"last_day": FIRST, "next_home": "bob"}, RefusalReason.NAME_TAKEN),
        ({"last_day": FIRST, "next_home": "utility"}, RefusalReason.NAME_TAKEN),
        ({"last_day": FIRST, "next_home": "../ca"}, RefusalReason.NO_NAME),
        ({"last_day": FIRST - timedelta(days=2)}, RefusalReason.ENDS_BEFORE),
        ({"last_day": DAYS[1], "next_home": "cleo", "next_first_day": DAYS[1]}, RefusalReason.BEGINS_BEFORE),
        ({"next_home": "cleo"}, RefusalReason.NO_LAST_DAY),
        ({"last_day": date(9999, 12, 31)}, RefusalReason.WRONG_YEAR),
    ],
)
def test_a_refused_move_changes_nothing(clerk, fields, reason):
    with pytest.raises(ChangeRefused) as refusal:
        clerk.move(**fields)
    assert refusal.value.reason is reason
    assert (tuple(clerk.records.households()), clerk.records.due_days()) == (HOMES, {})
    assert not (clerk.town.keys / "cleo").exists()


def test_days_that_the_file_of_customers_would_keep_off_invoices_are_refused(clerk):
    dated = CUSTOMERS.replace("Ann Miller,", f"Ann Miller, until: {DAYS[1]},")
    (clerk.town.path / "customers.yaml").write_text(dated)
    clerk.move(last_day=DAYS[1])
    clerk.records.put_households((), customers={"ann": Customer(name="Ann Edited")})
    with pytest.raises(ChangeRefused, match=f"ann: customers.yaml says until: {DAYS[1]}"):
        clerk.move(stays=True)
    assert clerk.move(last_day=DAYS[0]).homes[0].until == DAYS[0]


def test_a_next_tenant_who_moved_in_on_a_closed_day_waits_for_a_clerk(clerk):
    clerk.move(last_day=FIRST)
    late = DAYS[1] + timedelta(days=59)
    assert clerk.move(next_home="cleo", today=late).late_days == [DAYS[1]]
    [correction] = clerk.records.open_corrections()
    assert (correction.home, correction.days, correction.is_move_in) == ("cleo", (DAYS[1],), True)


def test_a_move_may_touch_the_oldest_day_that_can_be_billed_again(read):
    read.move(last_day=FIRST, today=FIRST + timedelta(days=59))
    assert read.kept("ann") == [100, None, None, None, None]


@pytest.mark.parametrize("is_late", [False, True])
@pytest.mark.parametrize("files", [[["AT1", "NEW"]], [["AT1"], ["NEW"]]], ids=["one file", "two files"])
def test_each_meter_counts_for_its_own_hours(clerk, is_late, files):
    if not is_late:
        clerk.change("NEW", FIRST, 11)
    for number, meters in enumerate(files):
        file = write_readings(clerk.town.inbox / f"{number}.csv", meters=meters, kwh="0.1")
        file.write_text(file.read_text().replace("NEW,0.1", "NEW,0.7"))
    import_inbox(clerk.town, clerk.records)
    if is_late:
        assert clerk.change("NEW", FIRST, 11).files == [f"{len(files) - 1}.csv"]
    assert clerk.hours("ann", FIRST) == [100] * 11 + [700] * 13
    assert file_notes(clerk.town, 9) == ([], 0)
    assert not any((clerk.town.inbox / "refused").iterdir())
    clerk.change("NEW", FIRST, 14)
    assert clerk.hours("ann", FIRST) == [100] * 14 + [700] * 10
    clerk.change("AT1", FIRST, 14)
    assert (clerk.hours("ann", FIRST), clerk.records.household("ann")) == ([100] * 24, HOMES[0])


def test_a_file_with_half_a_day_of_each_meter_needs_no_note(clerk):
    clerk.change("NEW", FIRST, 11)
    rows = [f"{FIRST}T{hour:02d}:00+01:00,{'AT1,0.1' if hour < 11 else 'NEW,0.7'}" for hour in range(24)]
    (clerk.town.inbox / "both.csv").write_text("\n".join(["slot_start,home_id,load_kwh", *rows]))
    assert import_inbox(clerk.town, clerk.records) == []
    assert clerk.hours("ann", FIRST) == [100] * 11 + [700] * 13


def test_a_feed_in_meter_is_changed_or_added_at_its_hour(clerk):
    for meter, kwh in (("AT1", "0.1"), ("AT2", "0.2"), ("AT3", "1"), ("SUN", "2"), ("ROOF", "3")):
        clerk.hand_in(FIRST, [meter], kwh)
    clerk.change("SUN", FIRST, 11, "bob", feed_in=True)
    clerk.change("ROOF", FIRST, 20, "ann", feed_in=True)
    assert clerk.hours("bob", FIRST) == [-800] * 11 + [-1_800] * 13
    assert clerk.hours("ann", FIRST) == [100] * 20 + [-2_900] * 4


def test_a_file_that_is_taken_again_undoes_no_later_correction(clerk):
    clerk.hand_in(FIRST, ["AT1", "AT2", "AT3", "NEW"], "0.1", "old.csv")
    clerk.hand_in(FIRST, ["AT2"], "0.4", "correction.csv")
    assert clerk.change("NEW", FIRST, 0).files == ["old.csv"]
    assert (clerk.hours("ann", FIRST), clerk.hours("bob", FIRST)) == ([100] * 24, [300] * 24)


def test_what_a_home_has_handed_in_is_never_taken_again_as_the_grid_operators(clerk):
    (folder := clerk.town.inbox / "homes" / "ann").mkdir(parents=True)
    write_readings(folder / "own.csv", meters=["AT1", "AT2", "AT3", "no home has the meter AT2"], kwh="0")
    import_inbox(clerk.town, clerk.records)
    assert import_inbox(clerk.town, clerk.records) == []
    assert clerk.hours("bob", FIRST) is None


@pytest.mark.parametrize("meter_first", [False, True])
def test_a_change_of_meters_holds_for_the_next_tenant_too(read, meter_first):
    steps = [lambda: read.move(last_day=DAYS[2], next_home="cleo"), lambda: read.change("NEW", DAYS[1], 0)]
    for step in steps[:: -1 if meter_first else 1]:
        step()
    for day in DAYS:
        read.hand_in(day, ["NEW"], "0.9")
    assert (read.kept("ann"), read.kept("cleo")) == ([100, 900, 900, None, None], [None] * 3 + [900] * 2)


def test_a_tenant_who_stays_after_all_has_the_meter_that_was_entered_for_the_next(read):
    read.move(last_day=DAYS[0], next_home="cleo")
    read.change("NEW", DAYS[4], 0, "cleo")
    read.hand_in(DAYS[4], ["NEW"], "0.9")
    read.move(stays=True)
    assert read.kept("ann") == [100, 200, 300, 400, 900]


def test_the_changed_home_is_refused_even_if_the_meters_owner_begins_later():
    calendar = SlotCalendar(ZoneInfo("UTC"), 3_600)
    changed = Household(home="ann", meter="AT3")
    owner = Household(home="bob", meter="AT3", since=DAYS[2], until=DAYS[3])
    with pytest.raises(ChangeRefused, match=f"ann: bob has the meter AT3 until {DAYS[3]}"):
        require_own_meters([changed, owner], calendar, changed={"ann"})


def test_a_meter_that_is_in_use_or_a_time_within_a_slot_is_refused(clerk):
    with pytest.raises(ChangeRefused, match="ann: bob has the meter AT3 until further notice"):
        clerk.change("AT3", FIRST, 11)
    with pytest.raises(ChangeRefused, match=f"slots of 60 minutes; .* such as {FIRST} 11:00"):
        clerk.change("NEW", FIRST, 11, minute=7)
    clerk.change("NEW", FIRST, 11, "bob")
    clerk.change("AT2", FIRST, 11)  # the fitter has brought it next door
    assert clerk.records.household("ann").meter == "AT2"


def test_an_hour_that_the_clocks_repeat_needs_its_offset():
    calendar, at = SlotCalendar(time_zone("Europe/Vienna"), 900), datetime.fromisoformat("2024-10-27 02:15")
    with pytest.raises(ChangeRefused, match=r"as in 2024-10-27T02:15\+0200"):
        _slot_start_s(at, calendar)
    assert _slot_start_s(at.replace(tzinfo=UTC), calendar) == 1_729_995_300


def test_the_commands_preview_enter_and_correct(read, tmp_path):
    def run(command, *arguments, code=0):
        done = CliRunner().invoke(app, [command, str(read.town.path), "ann", *map(str, arguments)])
        assert done.exit_code == code, done.output
        return done.output

    read.records.note(Event(start_s(TODAY), Duty.BILL, 0, 0), "done")
    assert "nothing is changed yet" in run("move", "--out", DAYS[2], "--next", "cleo", "--preview")
    assert f"meter NEW from {DAYS[1]} 11:00" in run("change-meter", "NEW", "--at", f"{DAYS[1]} 11:00")
    result = json.loads(run("move", "--out", DAYS[2], "--next", "cleo", "--in", DAYS[4], "--json"))
    assert (result["new_homes"], result["days"]) == (["cleo"], [str(day) for day in DAYS[3:]])
    assert "say what has changed" in run("move", code=2)
    run("change-home", "--meter", "TYPO", "--until", DAYS[1])
    take_file(read.town, read.records, write_readings(tmp_path / "day.csv", DAYS[1], meters=["TYPO"]))
    assert read.hours("ann", DAYS[1]) == [200] * 11 + [500] * 13


def test_a_next_tenant_gets_keys_on_the_day_on_which_the_market_was_made(tmp_path):
    made = make_town(tmp_path / "first")
    settings, noon_s = (made.path / "market.toml").read_text(), start_s(TODAY) + 12 * 3_600
    town = Town.create(tmp_path / "town", settings, now_s=noon_s)
    town.add_homes(HOMES, now_s=noon_s)
    with closing(town.records()) as records:
        assert Clerk(town, records).move(last_day=DAYS[1], next_home="cleo").new_homes == ["cleo"]
    assert parse(town.member("cleo").certificate).not_before_s <= noon_s


def test_a_request_for_erasure_does_not_keep_a_wrong_last_day_from_being_corrected(read):
    read.move(last_day=DAYS[0], next_home="cleo")
    ask_for_erasure(read.records, read.records.household("ann"), DAYS[2])
    ask_for_erasure(read.records, read.records.household("ann"), TODAY)  # as a restore repeats it
    read.move(last_day=DAYS[3], next_home="cleo")
    assert read.kept("ann") == [100, 200, 300, 400, None]
    for fields in ({"last_day": DAYS[4], "next_home": "cleo"}, {"stays": True}):
        with pytest.raises(ChangeRefused, match=f"leaves on {DAYS[3]} at the latest"):
            read.move(**fields)


def test_a_last_day_that_was_entered_too_early_after_a_request_for_erasure_can_be_put_back(read):
    ask_for_erasure(read.records, read.records.household("ann"), DAYS[3])
    read.move(last_day=DAYS[0])
    read.move(last_day=DAYS[4])
    assert read.kept("ann") == [100, 200, 300, 400, 500]


def test_a_name_that_was_taken_back_is_pointed_out_and_gets_the_connection_of_its_new_place(clerk):
    clerk.records.change_household("bob", connection_kw=30.0)
    assert clerk.move(last_day=DAYS[1], next_home="cleo").reused_homes == []
    clerk.move(stays=True)
    assert clerk.move(home="bob", last_day=DAYS[1], next_home="cleo", save=False).reused_homes == ["cleo"]
    clerk.move(home="bob", last_day=DAYS[1], next_home="cleo")
    assert clerk.records.household("cleo").connection_kw == 30.0
    assert clerk.move(home="bob", last_day=DAYS[2], next_home="cleo").reused_homes == []


def test_nobody_follows_a_home_whose_last_day_is_the_last_of_the_calendar(clerk):
    clerk.records.change_household("ann", until=date.max)
    with pytest.raises(ChangeRefused, match="has no last day"):
        clerk.move(next_home="cleo")


def test_a_known_meter_that_is_typed_in_other_groups_is_the_same_meter(clerk):
    clerk.town.change_home(clerk.records, "ann", until=DAYS[0], meter="AT0010001", today=TODAY)
    with pytest.raises(ChangeRefused, match="ann has the meter AT0010001"):
        clerk.change("AT 0010001", DAYS[0], 11, home="bob", feed_in=True)
    clerk.town.add_homes([Household(home="cleo", meter="AT 001 0001", since=DAYS[1])], now_s=start_s(TODAY))
    clerk.hand_in(DAYS[1], ["AT0010001"], "0.2")
    assert clerk.kept("cleo")[1] == 200


def test_a_home_may_regroup_its_own_meter_id_but_takes_no_other_homes(clerk):
    rename = partial(clerk.town.change_home, clerk.records, until=None, today=TODAY)
    for meter in ("AT 001 0001", "AT0010001"):
        assert rename("ann", meter=meter).meter == meter
    with pytest.raises(ChangeRefused, match="has the meter AT0010001"):
        rename("bob", meter="AT 0010001")
