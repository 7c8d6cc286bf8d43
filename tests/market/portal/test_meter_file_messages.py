"""What the readers of meter files say reaches the page Readings in German, from the reading process."""

import html
import io
import re
from contextlib import closing

import pytest

from market.portal.context import Portal
from market.portal.people.accounts import Accounts, Role
from market.read_model.views import Views
from market.service.views import open_views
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
            "sagt nicht, ob der Haushalt die Energie verbraucht oder erzeugt hat; geben Sie an, was "
            "zutrifft: --direction use, oder --direction generation; ergänzen Sie es bei",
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
