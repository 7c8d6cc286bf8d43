"""MSCONS load curves, and the names of formats that are not read."""

import gzip
import io
import textwrap
import zipfile
from contextlib import suppress
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydifact import Characters, Parser, Tokenizer

from market.meter_files.curves.quality import Quality
from market.meter_files.curves.recording import Answers, Recording
from market.meter_files.meter_days import days_of
from market.meter_files.meter_file import read_meter_file
from market.meter_files.standards.edifact import DEFAULT_SIGNS, parse_segment, segment_texts
from market.meter_files.tables import table
from market.meter_files.tables.table import DataError
from tests.market.meter_files.standards.mscons_samples import (
    FEED_IN,
    METER,
    MIDNIGHT,
    OTHER_METER,
    USE,
    interchange,
    item,
    message,
    meter,
    single,
    time,
    values,
)
from tests.market.meter_files.standards.samples import findings, totals, warnings

BERLIN = ZoneInfo("Europe/Berlin")
NUMBERS = [0.1, 0.25, 0, 1.5]
PLAIN = single(item(NUMBERS), item([0, 0, 0.5, 0], FEED_IN))
LATER = MIDNIGHT + timedelta(minutes=15)


@pytest.fixture
def read(tmp_path):
    def read(content, **options):
        file = tmp_path / "curves.txt"
        file.write_bytes(content if isinstance(content, bytes) else content.encode("latin-1"))
        return read_meter_file(file, leave_out_faults=True, **options)

    return read


def zipped(**members):
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        for name, text in members.items():
            archive.writestr(f"{name}.txt", text)
    return content.getvalue()


def use(found):
    return found.homes[0].load.values.tolist()


def test_each_metering_point_is_a_home_with_both_directions(read):
    both = meter(item(NUMBERS), item([0.5] * 4, FEED_IN))
    third = message(meter(item([1] * 4, FEED_IN), name="DE0001"), document="D2")
    found = read(interchange(message(both, meter(item([0.2] * 4), name=OTHER_METER)), third))
    assert totals(found) == {METER: (1.85, 2), OTHER_METER: (0.8, 0), "DE0001": (0, 4)}
    assert (found.start_s, found.zone, found.findings.layout) == (MIDNIGHT.timestamp(), BERLIN, "MSCONS")
    assert not warnings(found)


@pytest.mark.parametrize(
    "content",
    [
        PLAIN.replace("'", "'\r\n"),
        "\n".join(textwrap.wrap(PLAIN.replace(" ", "_"), 80, break_on_hyphens=False)).replace("_", " "),
        PLAIN.replace("? '", "?'"),
        PLAIN.removeprefix("UNA:+.? '"),
        PLAIN[PLAIN.index("UNH") : PLAIN.index("UNZ")],
        PLAIN.replace("UNA:+.", "UNA:+,").replace(":0.", ":0,").replace(":1.5'", ":1,5'"),
        PLAIN.replace("?+", "\1").replace("?:", "\2").translate(str.maketrans(":+?'\1\2", "^|!~+:")),
        PLAIN.replace("1-1?:", "1-1:"),
        PLAIN.replace("NAD+MS+9900000000003::293", "NAD+MS+++Müller?'s ?+ Co??"),
        PLAIN.replace("UNH", "UNG+MSCONS+A+B'UNH").replace("UNZ", "UNE+1+1'UNZ"),
        f"\r\n {PLAIN}\r\n\x1a",
        PLAIN + "\n" + PLAIN,
        PLAIN.encode("utf-8-sig"),
        PLAIN.encode("utf-16"),
        gzip.compress(PLAIN.encode()),
        zipped(use=single(item(NUMBERS)), feed=single(item([0, 0, 0.5, 0], FEED_IN), document="D2")),
    ],
    ids=lambda _: "",
)
@pytest.mark.parametrize("block_bytes", [7, 1 << 20])
def test_every_spelling_gives_the_same_values(read, monkeypatch, content, block_bytes):
    monkeypatch.setattr(table, "READ_BYTES", block_bytes)
    found = read(content)
    assert use(found) == NUMBERS
    assert found.homes[0].pv.values.tolist() == [0, 0, 0.5, 0]
    assert found.start_s == MIDNIGHT.timestamp()


def test_a_file_of_one_line_may_be_longer_than_a_line_of_a_table(read, monkeypatch):
    monkeypatch.setattr(table, "MAX_LINE", 100)
    assert use(read(PLAIN)) == NUMBERS


@pytest.mark.parametrize(("day", "count"), [(date(2026, 3, 29), 92), (date(2026, 10, 25), 100)])
@pytest.mark.parametrize("zone", [UTC, BERLIN])
def test_a_day_on_which_the_clock_changes_is_whole(read, day, count, zone):
    first = datetime(day.year, day.month, day.day, tzinfo=BERLIN).astimezone(UTC)
    found = read(single(item([wh / 1000 for wh in range(count)], first=first, zone=zone)))
    [whole] = days_of(found.file, found.homes[0], found.zone, slot_s=900)
    assert (whole.day_start_s, whole.net_wh.tolist()) == (first.timestamp(), list(range(count)))
    assert set(whole.quality) == {Quality.MEASURED}


def test_daily_messages_make_one_curve(read):
    days = [
        message(
            meter(item([at / 10] * 24, first=MIDNIGHT + timedelta(days=at), minutes=60)), document=f"D{at}"
        )
        for at in range(3)
    ]
    assert (
        use(read(interchange(*days)))
        == use(read(interchange(*days[::-1])))
        == [0] * 24 + [0.1] * 24 + [0.2] * 24
    )


def test_only_the_requested_days_are_kept(read):
    found = read(single(item([0.1] * 24 * 20, minutes=60)), day=date(2026, 5, 20))
    assert len(use(found)) == 4 * 24


def test_the_status_gives_the_quality_and_an_unusable_value_is_no_zero(read):
    statuses = ["220", "67", "Z18", "187", "20", "Z99", "220"]
    marked = [
        values([0.5], first=MIDNIGHT + timedelta(minutes=15 * at), status=status, more=["STS+Z32++Z92"])
        for at, status in enumerate(statuses)
    ]
    found = read(single(item([]), *marked))
    assert found.homes[0].load.qualities.tolist() == [3, 2, 1, 1, 0, 2, 3]
    assert np.isnan(use(found)).tolist() == [status == "20" for status in statuses]
    assert "status 'Z99' is unknown" in warnings(found)


@pytest.mark.parametrize(
    ("items", "kwh"),
    [
        ([item([2] * 4, unit="KWT")], 2),
        ([item([2] * 4, "1-1?:1.5.0")], 2),
        ([item([0.001] * 4, unit="MWH")], 4),
        ([item([1] * 4), item([2] * 4, "1-1?:1.5.0")], 4),
        ([item([1] * 4), item([3] * 4, "1-1?:5.29.0", unit="K3"), item([3] * 4, "7-20?:99.33.17")], 4),
        ([item([1] * 4, "1-1?:1.29.1"), item([0.5] * 4, "1-1?:1.29.2")], 6),
        ([item([1], "1-1?:1.29.1"), item([0.5] * 3, "1-1?:1.29.2", first=LATER)], 2.5),
        ([item([1] * 4, "1-1?:1.29.1"), item([1.5] * 4), item([0.5] * 4, "1-1?:1.29.2")], 6),
        ([item([1] * 4), item([99], "1-1?:1.9.0", minutes=31 * 1440)], 4),
        ([item([1] * 4), ["LIN+2", "PIA+5+1-1?:1.8.0:SRW", "QTY+220:2729", "DTM+9:20260512:102"]], 4),
        ([item([1], minutes=60), item([0.5] * 4, first=MIDNIGHT + timedelta(hours=1))], 3),
    ],
)
def test_active_energy_counts_once_whatever_stands_beside_it(read, items, kwh):
    assert totals(read(single(*items))) == {METER: (kwh, 0)}


def test_austrias_form_has_the_meter_in_a_later_component_and_a_communitys_shares(read):
    name = "AT0010000000000000001000000004711"
    codes = {"1.9.0 P.01": 0.25, "1.9.0 G.01": 1, "2.9.0 G.02": 2, "2.9.0 G.03": 0.75}
    items = [item([kwh] * 4, f"1-1?:{code}", status="46", unit="KWH") for code, kwh in codes.items()]
    found = read(single(*items, name=f"::87:{name}", kind="MSCONS:D:99A:UN"))
    assert totals(found) == {name: (4, 0)}
    assert str(found.zone) == "Europe/Vienna"
    assert findings(found)["register 1-1:2.9.0 G.03"].startswith("ignored: a share")


def test_values_without_times_are_counted_from_the_start_of_their_period(read):
    head = [time(163, MIDNIGHT, BERLIN), "DTM+672:15:806"]
    bare = [*item([]), *(f"QTY+46:{each}" for each in NUMBERS)]
    found = read(single(head, bare))
    assert use(found) == NUMBERS
    assert found.start_s == MIDNIGHT.timestamp()
    with pytest.raises(DataError, match="4 values of 15 minutes do not fill their period"):
        read(single([*head, time(164, MIDNIGHT + timedelta(days=1))], bare))


def test_intervals_of_a_clock_that_was_set_count_in_their_order(read):
    found = read(single(item(NUMBERS)).replace("202605112230", "202605112231"))
    assert use(found) == NUMBERS
    assert found.homes[0].load.qualities.tolist() == [3, 2, 2, 3]
    assert f"2 intervals of {METER} are uneven" in warnings(found)


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize(("status", "kwh"), [("220", 0.9), ("67", 0.9), ("Z18", 0.25), ("20", 0.25)])
def test_the_later_message_replaces_the_earlier_but_not_by_an_estimate(read, order, status, kwh):
    later = message(meter(item([0.9], first=LATER, status=status)), document="D2", made="202605140600")
    found = read(interchange(*[message(meter(item(NUMBERS))), later][::order]))
    assert use(found) == [0.1, kwh, 0, 1.5]
    assert (f"message D2 replaces 1 earlier values of {METER}" in warnings(found)) == (kwh == 0.9)


def test_the_version_of_a_curve_goes_before_the_date_of_its_message(read):
    newer = single(["DTM+293:20260513050000?+00:304"], item([1] * 4))
    older = single(["DTM+293:20260513040000?+00:304"], item([2] * 4), document="D2", made="202605140600")
    assert use(read(zipped(a=newer, b=older))) == [1] * 4


def test_a_cancelled_message_does_not_count(read):
    cancellation = message(["NAD+DP", "LOC+172"], document="D3", function=1, refers=["D1"])
    other = message(meter(item([1] * 4), name=OTHER_METER), document="D2")
    found = read(interchange(message(meter(item(NUMBERS))), other, cancellation))
    assert totals(found) == {OTHER_METER: (4, 0)}
    with pytest.raises(DataError, match="message D1: cancelled, but not in this file; if it was imported"):
        read(interchange(cancellation))


@pytest.mark.parametrize(
    ("items", "problem"),
    [
        ([item([1, "many"])], "line 17, column QTY: 'many' is no number"),
        ([item(["1e3"])], "'1e3' is no number"),
        ([item([1], unit="MTQ")], "is in 'MTQ'"),
        ([item([1, -1])], "negative"),
        ([item([1, 1], minutes=20)], "interval of 20 minutes"),
        ([item([1, 1])[:-1]], "has not one start"),
        ([[*item([1])[:-1], "DTM+164:202605112215:203"]], "no time with an offset"),
        ([[*item([1])[:-1], "DTM+164:202613112215?+00:303"]], "no time with an offset"),
        ([item([1]), values([2])], "repeats an interval"),
        ([item([1]), item([2])], "repeats an interval"),
        ([item([1]), item([2], "1-2?:1.29.0")], "has two curves"),
        ([item([1]), values([1], first=MIDNIGHT.replace(year=2062))], "is far away"),
        ([item([1], f"1-1?:1.29.{tariff}") for tariff in range(21)], "more than 20 OBIS codes"),
    ],
)
def test_a_faulty_meter_is_left_out_and_the_others_count(read, items, problem):
    found = read(interchange(message(meter(*items), meter(item([1] * 4), name=OTHER_METER))))
    assert totals(found) == {OTHER_METER: (4, 0)}
    assert problem in str(found.faults[METER])


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        (PLAIN[:-40], "is cut off within the segment"),
        (PLAIN[: PLAIN.index("UNT")], "closing UNT is missing"),
        (PLAIN[: PLAIN.index("UNZ")], "closing UNZ is missing"),
        (PLAIN.replace("UNZ+1", "UNZ+2"), "counts 2 messages, but there are 1"),
        (PLAIN.replace("UNS+D'", ""), "counts 38 segments, but message MD1 has 37"),
        (PLAIN.replace("++TL", "++TL++++1"), "is marked as a test"),
        (PLAIN.replace(f"LOC+172+{METER}", "LOC+172"), "no LOC names the meter"),
        (PLAIN.replace("UNS+D", "FTX+" + "x" * 10_000), "segment of over 10,000 characters"),
        (f"Load curves of May\n{PLAIN}", "is EDIFACT with other text"),
        (PLAIN + "QTY+220:1'", "stands outside of any message"),
        (PLAIN.replace("LOC+172", "LOC+Z04"), "a profile or a sum"),
        (single(item(NUMBERS, "7-20?:99.33.17")), "MSCONS without load curves .*not electricity"),
        (single(item(NUMBERS, "1-1?:1.8.0")), "readings of a counter"),
        (single(item(NUMBERS, "9990001000053")), "no OBIS code"),
        (single(kind="UTILMD:D:11A:UN:S2.1"), r"is EDIFACT UTILMD \(master data\), which is not read"),
        (single(item(NUMBERS), kind="DESADV:D:96A:UN"), "is EDIFACT DESADV"),
        ('<?xml version="1.0"?><!-- <a> --><c:ConsumptionRecord xmlns:c="x"/>', r"Austria's .* \(CR_MSG\)"),
        ('<r:ValidatedMeteredData_14 xmlns:r="http://www.strom.ch"/>', "Switzerland's SDAT"),
        ("<MeterReadings><MeterReading/></MeterReadings>", "IEC 61968-9"),
        ('{"data": [1, 2]}', "is JSON"),
        ("%PDF-1.7\n\0", "is a PDF document"),
        ("/ISk5\\2MT382-1000\r\n\r\n1-3:0.2.8(50)\r\n", "P1 telegram"),
    ],
    ids=lambda each: each[:30],
)
def test_a_file_that_cannot_be_used_is_refused_with_its_cause_or_name(read, content, problem):
    with pytest.raises(DataError, match=problem):
        read(content)


def test_other_messages_in_a_zip_file_are_named_and_stop_nothing(read):
    found = read(zipped(curves=PLAIN, receipt=single(kind="CONTRL:D:3:UN:2.0b")))
    assert use(found) == NUMBERS
    assert "receipt.txt does not count: is EDIFACT CONTRL" in warnings(found)


def test_a_file_that_unpacks_beyond_the_limit_is_refused(read, monkeypatch):
    monkeypatch.setattr(table, "MAX_BYTES", 5_000)
    monkeypatch.setattr(table, "MAX_LINE", 10)
    monkeypatch.setattr(table, "READ_BYTES", 100)
    with pytest.raises(DataError, match="longer than 5,000 bytes"):
        read(gzip.compress(single(item([1] * 96, USE)).encode()))


@given(
    st.lists(
        st.lists(st.sampled_from([*"A1.:+ ", "220", ":0,5", "+B", "?'", "??", "?+", "?:"])).map("".join),
        min_size=1,
    )
)
def test_cutting_and_splitting_in_bulk_gives_the_segments_that_the_library_finds(bodies):
    text = "".join(f"FTX+{body}'" for body in bodies)
    tokens = Tokenizer().get_tokens(text, Characters.from_str(DEFAULT_SIGNS))
    wanted = [
        tuple(tuple(each) if isinstance(each, list) else (each,) for each in segment)
        for segment in Parser().convert_tokens_to_raw_segments(tokens)
    ]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(table, "READ_BYTES", 5)
        blocks = list(
            segment_texts(Recording(Path("a"), Answers()), io.BytesIO(text.encode()), DEFAULT_SIGNS)
        )
    assert [parse_segment(each, DEFAULT_SIGNS).elements for _, texts in blocks for each in texts] == wanted


@given(st.integers(0, len(PLAIN)), st.integers(0, 30), st.text("'+:?.,- 09AU\n\0", max_size=3))
def test_a_damaged_file_is_read_or_refused_but_never_crashes(tmp_path_factory, at, lost, gained):
    file = tmp_path_factory.getbasetemp() / "damaged.txt"
    file.write_text(PLAIN[:at] + gained + PLAIN[at + lost :])
    with suppress(DataError):
        assert read_meter_file(file, leave_out_faults=True).homes
