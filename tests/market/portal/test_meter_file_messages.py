"""What the readers of meter files say reaches the page Readings in German, from the reading process."""

import html
import io
import re
from contextlib import closing

import pytest

from market.households.household import Household
from market.households.readings import Source
from market.portal.context import Portal
from market.read_model.views import Views
from market.readings.inbox import take_again
from market.service.views import open_views
from market.users.user_accounts import Accounts, Role
from tests.market.meter_files.standards.samples import day, nem12, stream
from tests.market.portal.conftest import hidden_fields
from tests.market.service.duties.support import june, town_of
from tests.market.service.town import FIRST, start_s

READINGS = "/office/readings"
HEADER = "slot_start,home_id,load_kwh"


@pytest.fixture
def portal(tmp_path):
    town = town_of(tmp_path)
    with (
        closing(town.records()) as records,
        closing(open_views(town)) as views,
        closing(Accounts(town.accounts_url)) as accounts,
    ):
        yield Portal(town, records, Views(views), accounts, lambda: start_s(june(4)), None)


def table(header, cells, *more):
    rows = [f"{FIRST}T{hour:02d}:00+02:00,{cells}" for hour in range(24)]
    return "\n".join([header, *rows, *more, ""])


@pytest.mark.parametrize(
    ("content", "sentence"),
    [
        pytest.param(
            table(HEADER, "AT1,0.5", f"{FIRST}T05:00+02:00,AT1,0.7"),
            f"Zeile 26, Spalte load_kwh: wiederholt {FIRST:%d.%m.%Y} 05:00 von AT1 mit einem anderen Wert "
            "als Zeile 7; falls eine Spalte die beiden Zeilen unterscheidet, geben Sie",
            id="an error",
        ),
        pytest.param(
            table("slot_start,home_id,kWh", "AT1,0.5"),
            "sagt nicht, ob der Haushalt die Energie verbraucht oder erzeugt hat",
            id="a question",
        ),
        pytest.param(
            table(f"{HEADER},Zork", "AT1,0.5,3"),
            "Spalte Zork enthält Zahlen unbekannter Bedeutung, die nicht zählen",
            id="a warning",
        ),
        pytest.param(
            table("slot_start,home_id,Richtung,kWh", "AT1,Gas,0.5"),
            "enthält keine elektrische Energie (Zeilenart Gas: kein Strom); fordern Sie Messwerte "
            "für Strom an",
            id="an ignored item",
        ),
        pytest.param(
            nem12(stream("Q1", unit="kVArh"), day(1), stream("T1", unit="kVAh"), day(1)),
            "enthält keine Wirkenergie, sondern nur Blindenergie und Scheinenergie",
            id="a standard format",
        ),
    ],
)
def test_a_clerk_reads_in_german_what_is_wrong_with_a_meter_file(portal, sign_in, content, sentence):
    staff = sign_in("", Role.STAFF)
    form = hidden_fields(staff.get(READINGS)) | {"file": (io.BytesIO(content.encode()), "grid.csv")}
    page = staff.post(READINGS, data=form, headers={"Accept-Language": "de"})
    assert sentence in html.unescape(re.sub("<[^>]*>", "", page.text))


def test_the_stored_note_on_an_unknown_meter_is_german_and_links_to_its_remedies(portal, sign_in):
    staff = sign_in("", Role.STAFF)
    file = io.BytesIO(table(HEADER, "AT77,0.5").encode())
    staff.post(READINGS, data=hidden_fields(staff.get(READINGS)) | {"file": (file, "grid.csv")})
    page = staff.get(READINGS, headers={"Accept-Language": "de"}).text
    assert "grid.csv: kein Haushalt hat den Zähler AT77" in page
    assert 'meter=AT77">Legen Sie seinen Haushalt an</a>' in page
    assert ">Wenn der Zähler eines Haushalts getauscht wurde, tragen Sie das ein</a>" in page
    assert str(portal.town.inbox) not in page


def vague_table(meter):
    """Return a day whose time zone, unit and direction are open. Its values repeat 100 to 103."""
    rows = [f"{FIRST} {hour:02d}:00,{meter},{100 + hour % 4}" for hour in range(24)]
    return "\n".join(["slot_start,meter,value", *rows, ""])


def answer_questions(staff, content, answers):
    """Upload a file, and answer each question; return the last page, and the choices that were offered."""
    form = hidden_fields(staff.get(READINGS)) | {"file": (io.BytesIO(content.encode()), "grid.csv")}
    page = staff.post(READINGS, data=form)
    offered = {}
    while choices := re.findall(r'type="radio" name="(\w+)" value="([^"]*)"', page.text):
        field = choices[0][0]
        assert field not in offered
        assert "wattloom " not in page.text, "a clerk needs no shell"
        offered[field] = [value for _, value in choices]
        form = hidden_fields(page) | {field: answers[field]}
        page = staff.post(READINGS, data=form, content_type="multipart/form-data")
    return page, offered


def stored_wh(portal, home):
    days = portal.records.readings(start_s(FIRST), start_s(FIRST) + 1, source=Source.METER)
    return days[start_s(FIRST)][home].net_wh


@pytest.mark.parametrize(
    ("is_utc", "direction", "first_hours_wh"),
    [(False, "use", [100, 101, 102, 103]), (True, "generation", [0, -100, -101, -102])],
)
def test_a_clerk_answers_the_questions_about_a_file_on_the_page(
    portal, sign_in, is_utc, direction, first_hours_wh
):
    zone = portal.town.settings.time_zone
    answers = {"time_zone": "UTC" if is_utc else zone, "unit": "Wh", "direction": direction}
    days = "2 Jun \N{EN DASH} 3 Jun" if is_utc else "2 Jun"
    staff = sign_in("", Role.STAFF)
    page, offered = answer_questions(staff, vague_table("AT1"), answers)
    assert offered == {
        "time_zone": [zone, "UTC"],
        "unit": ["kWh", "Wh", "kW", "W"],
        "direction": ["use", "generation"],
    }
    assert "grid.csv is imported" in page.text
    assert stored_wh(portal, "ann")[:4] == first_hours_wh
    assert f"changed on these days: {days}<" in page.text
    assert "Energy in Wh." in page.text
    assert (
        f"{answers['time_zone']}, Wh, {'Generation' if is_utc else 'Consumption'}"
        in staff.get("/office/changes").text
    )


def test_no_direction_is_offered_for_a_whole_file_whose_columns_may_differ(portal, sign_in):
    content = table("slot_start,home_id,kWh,Wh", "AT1,0.5,200")
    page, offered = answer_questions(sign_in("", Role.STAFF), content, {"direction": "use"})
    assert offered == {}
    assert "grid.csv is refused" in page.text
    assert portal.records.last_read_days() == {}


def test_the_answers_still_count_when_the_home_of_an_unknown_meter_is_added(portal, sign_in):
    answers = {"time_zone": portal.town.settings.time_zone, "unit": "Wh", "direction": "use"}
    answer_questions(sign_in("", Role.STAFF), vague_table("AT77"), answers)
    portal.town.add_homes([Household(home="cid", meter="AT77", since=FIRST)], now_s=start_s(june(4)))
    assert take_again(portal.town, portal.records) == ["grid.csv"]
    assert stored_wh(portal, "cid") == [100, 101, 102, 103] * 6


@pytest.mark.parametrize("answer", [{"time_zone": "Mars/Olympus"}, {"time_zone": ""}, {"unit": "litres"}])
def test_an_answer_that_was_not_offered_is_refused(portal, sign_in, answer):
    staff = sign_in("", Role.STAFF)
    file = io.BytesIO(vague_table("AT1").encode())
    page = staff.post(
        READINGS, data=hidden_fields(staff.get(READINGS)) | {"file": (file, "grid.csv")} | answer
    )
    assert "Choose one of the answers." in page.text
    assert portal.records.last_read_days() == {}
