"""Files, folders, and a server of the test's own on loopback."""

import os
import threading
import zipfile
from datetime import datetime, timedelta
from decimal import Decimal
from functools import partial
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qsl, urlsplit

import pytest

from market.tariffs import sources
from market.tariffs.errors import NoPrice, TariffError
from market.tariffs.files import read_tariff
from market.tariffs.sealed import seal
from market.tariffs.sources import PriceSource
from market.tariffs.spot import Spot
from tests.market.meter_files.tables.support import workbook
from tests.market.tariffs.price_answers import AWATTAR, ENERGY_CHARTS, PRICES, QUARTERS, XML
from tests.market.tariffs.spot_samples import (
    JUNE,
    SPOT_TARIFF,
    VIENNA,
    acknowledgement,
    document,
    table,
    time_series,
)

TOKEN = "0f9a-secret"
SECOND = "<{0}>2</{0}>".format("classificationSequence_AttributeInstanceComponent.position")


def source(folder, prices, **more):
    spot = Spot(prices=prices, fallback_cents_per_kwh=Decimal(10), **more)
    return PriceSource(spot, folder, zone=VIENNA, currency="EUR")


class Exchange(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.asked.append(self.path)
        status, text, headers = self.server.answer
        self.send_response(status)
        for name, value in ({"Content-Length": len(text)} | headers).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_):
        pass


@pytest.fixture
def server():
    with HTTPServer(("127.0.0.1", 0), Exchange) as made:
        made.asked, made.answer = [], (200, XML, {})
        thread = threading.Thread(target=made.serve_forever, args=(0.01,))
        thread.start()
        yield made
        made.shutdown()
        thread.join()


@pytest.fixture
def remote(server, tmp_path):
    (tmp_path / "token").write_text(f"{TOKEN}\n")
    query = "securityToken={token}&periodStart={start}&periodEnd={end}&day={day}"
    return source(tmp_path, f"http://127.0.0.1:{server.server_port}/api?{query}", token_file="token")


def test_a_url_is_asked_once_for_a_local_day_in_utc(server, remote):
    assert remote.of_day(JUNE).tolist() == remote.of_day(JUNE).tolist() == PRICES
    times = "periodStart=202605312200&periodEnd=202606012200&day=2026-06-01"
    assert server.asked == [f"/api?securityToken={TOKEN}&{times}"]


@pytest.mark.parametrize(
    ("answer", "told"),
    [
        ((200, acknowledgement("No matching data found"), {}), "No matching data found"),
        ((401, acknowledgement(f"Unknown token {TOKEN}"), {}), "Unknown token ***"),
        ((401, acknowledgement(f"{'x' * 74}{TOKEN}"), {}), "xxx***"),
        ((503, XML, {}), "HTTP status 503"),
        ((302, "", {"Location": "/elsewhere"}), "name the URL to which it redirects"),
        ((200, table({JUNE: [123] * 24})[:-2], {"Content-Length": 9_999}), "cut short"),
        ((200, XML + " " * 5_000, {}), "more than 5000 bytes"),
        ((200, document(time_series({1: 5})), {}), "127.0.0.1 lacks 92 quarter hours, from 01:00 on"),
    ],
    ids=range(8),
)
def test_a_bad_answer_gives_no_prices_and_never_shows_the_token(server, remote, monkeypatch, answer, told):
    monkeypatch.setattr(sources, "MAX_BYTES", 5_000)
    server.answer = answer
    with pytest.raises(NoPrice, match="no spot prices for 2026-06-01") as error:
        remote.of_day(JUNE)
    assert told in str(error.value)
    assert TOKEN[:4] not in str(error.value)
    assert len(server.asked) == 1
    server.answer = 200, XML, {}
    assert remote.of_day(JUNE).tolist() == PRICES


def test_a_token_file_that_holds_something_else_is_not_sent(server, remote, tmp_path):
    (tmp_path / "token").write_text("two\nlines")
    with pytest.raises(NoPrice, match="is no token"):
        remote.of_day(JUNE)
    assert not server.asked


def test_a_folder_may_hold_a_broken_file_but_no_two_that_disagree(tmp_path):
    (tmp_path / "broken.csv").write_text("nothing")
    with pytest.raises(NoPrice, match=r"broken\.csv: has no header"):
        source(tmp_path, ".").of_day(JUNE)
    (tmp_path / "june.XML").write_text(XML)
    assert source(tmp_path, ".").of_day(JUNE).tolist() == PRICES
    (tmp_path / "other.csv").write_text(table({JUNE: [50] * 24}))
    with pytest.raises(NoPrice, match=r"other\.csv: gives a second price for 2026-06-01 10:00 UTC"):
        source(tmp_path, ".").of_day(JUNE)


def test_an_hourly_tariff_takes_the_mean_of_each_hour(tmp_path):
    (tmp_path / "prices.csv").write_text(table({JUNE: [-10, 20, 30, 0.002] * 24}, step=1))
    assert set(source(tmp_path, "prices.csv", hourly=True).of_day(JUNE)) == {10_001}


def pack(file, members):
    with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, text in members.items():
            archive.writestr(name, text)


@pytest.mark.parametrize(
    "text", [AWATTAR, ENERGY_CHARTS, XML, table({JUNE: [50] * 12 + [-20] * 12})], ids=range(4)
)
def test_each_format_is_read_from_a_file_a_zip_file_and_a_url(server, tmp_path, text):
    (tmp_path / "day.json").write_text(text)
    pack(tmp_path / "day.zip", {"june/prices": text, "readme.txt": "Prices of June"})
    server.answer = 200, text, {}
    url = f"http://127.0.0.1:{server.server_port}/?start={{start_ms}}&end={{end_ms}}"
    for prices in ("day.json", "day.zip", ".", url):
        assert source(tmp_path, prices).of_day(JUNE).tolist() == PRICES
    assert server.asked == ["/?start=1780264800000&end=1780351200000"]


@pytest.mark.parametrize(
    ("name", "text", "told"),
    [
        ("day.txt", XML, "day.txt: is passed over"),
        ("day.json", '{"prices": []}', "day.json: is JSON without prices"),
        ("day.json", AWATTAR[:-40], "day.json: cannot be read"),
        ("day.json", AWATTAR.replace("000,", ","), "$.data[0].start_timestamp"),
        ("day.json", AWATTAR.replace("Eur", "Chf"), "is in CHF, the tariff in EUR"),
        ("day.json", ENERGY_CHARTS.replace("50.0, ", "", 1), "96 times and 95 prices"),
        ("day.json", ENERGY_CHARTS.replace("50.0", "null", 1), "lacks 1 quarter hours, from 00:00 on"),
        ("day.json", ENERGY_CHARTS.replace("50.0", "1e99", 1), "is beyond"),
        ("day.json", '{"object": ' + "[" * 100_000, "day.json: cannot be read"),
        ("day.zip", "PK\x03\x04 cut", "day.zip: is a damaged ZIP archive"),
        ("day.xml", document(time_series({1: 5}, curve="A03", more=SECOND)), "the auction of sequence 2"),
    ],
    ids=range(11),
)
def test_a_file_that_gives_no_prices_is_named_as_the_cause(tmp_path, name, text, told):
    (tmp_path / name).write_text(text)
    with pytest.raises(NoPrice) as error:
        source(tmp_path, ".").of_day(JUNE)
    assert told in str(error.value)
    assert "lacks that day" not in str(error.value)


def test_other_files_beside_the_prices_are_no_fault(tmp_path):
    for name, text in {"day.xml": XML, "notes.json": '{"by": "Ann"}', "next.part": "start,eur"}.items():
        (tmp_path / name).write_text(text)
    series, problems, passed_over = source(tmp_path, ".").read_files()
    assert list(series.values()) == PRICES
    assert problems == []
    assert len(passed_over) == 2


def test_a_pipe_among_the_prices_is_not_waited_for(tmp_path):
    (tmp_path / "day.xml").write_text(XML)
    os.mkfifo(tmp_path / "next.csv")
    assert source(tmp_path, ".").of_day(JUNE).tolist() == PRICES


YEAR = document(time_series({1: 1}, curve="A03").replace("2026-06-01T", "2027-05-31T"))


@pytest.mark.parametrize(
    ("members", "told"),
    [
        ({"a.csv": "\n" * 30_000, "b.csv": "\n" * 30_000}, "is longer than 50,000 bytes"),
        ({f"{number}.xml": YEAR for number in range(11)}, "has more than ten years"),
        ({"a.xml": XML, "b.csv": table({JUNE: [50] * 24})}, "b.csv: gives a second price"),
        ({"a.xml": XML, "b.csv": "start,EUR/MWh\nnoon,5"}, "b.csv, line 2"),
    ],
    ids=range(4),
)
def test_a_zip_file_is_refused_as_a_whole(tmp_path, monkeypatch, members, told):
    monkeypatch.setattr(sources, "MAX_BYTES", 50_000)
    pack(tmp_path / "prices.zip", members)
    with pytest.raises(NoPrice, match=told):
        source(tmp_path, ".").of_day(JUNE)


def test_a_workbook_is_read_unless_it_is_in_a_zip_file(tmp_path):
    times = (datetime.fromtimestamp(at_s, VIENNA) for at_s in QUARTERS)
    rows = [[at.date(), at.time(), price / 1_000] for at, price in zip(times, PRICES, strict=True)]
    file = workbook(tmp_path / "june.xlsx", Notes=[["By Ann"]], Prices=[["Date", "Time", "EUR/MWh"], *rows])
    assert source(tmp_path, ".").of_day(JUNE).tolist() == PRICES
    pack(tmp_path / "june.zip", {"june.xlsx": file.read_bytes()})
    with pytest.raises(NoPrice, match="has a workbook in a zip file; unpack it"):
        source(tmp_path, "june.zip").of_day(JUNE)


class EnergyCharts(BaseHTTPRequestHandler):
    """`GET /price` by the OpenAPI description of api.energy-charts.info: `PriceModel`, or status 404."""

    def do_GET(self):
        url = urlsplit(self.path)
        self.server.asked.append(self.path)
        has_it = (url.path, dict(parse_qsl(url.query))) == (
            "/price",
            {"bzn": "AT", "start": str(JUNE), "end": str(JUNE)},
        )
        body = ENERGY_CHARTS.encode() if has_it else b""
        self.send_response(200 if has_it else 404)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def test_a_second_source_gives_the_days_that_the_first_lacks_and_never_gets_its_token(server, tmp_path):
    (tmp_path / "token").write_text(TOKEN)
    with HTTPServer(("127.0.0.1", 0), EnergyCharts) as second:
        second.asked = []
        thread = threading.Thread(target=second.serve_forever, args=(0.01,))
        thread.start()
        both = partial(
            source,
            tmp_path,
            f"http://127.0.0.1:{server.server_port}/api?securityToken={{token}}",
            second_prices=f"http://127.0.0.1:{second.server_port}/price?bzn=AT&start={{day}}&end={{day}}",
            token_file="token",
        )
        try:
            assert both().of_day(JUNE).tolist() == PRICES
            assert second.asked == []
            server.answer = (200, acknowledgement("No matching data found"), {})
            asked = both()
            assert asked.of_day(JUNE).tolist() == PRICES
            assert second.asked == [f"/price?bzn=AT&start={JUNE}&end={JUNE}"]
            assert asked.bidding_zone(JUNE) == "AT"
            with pytest.raises(NoPrice, match=r"No matching data found.*second source: .*status 404"):
                asked.of_day(JUNE + timedelta(days=1))
        finally:
            second.shutdown()
            thread.join()


def test_a_second_source_is_in_no_sealed_tariff(tmp_path):
    texts = (SPOT_TARIFF, SPOT_TARIFF.replace("prices.csv,", "prices.csv, second_prices: other.csv,"))
    sealed = set()
    for text in texts:
        (tmp_path / "tariff.yaml").write_text(text)
        sealed.add(seal(read_tariff(tmp_path / "tariff.yaml").with_spot(None), JUNE))
    assert len(sealed) == 1


@pytest.mark.parametrize(
    ("second", "told"),
    [
        ("http://example.org/prices", "second_prices: is not encrypted"),
        ("https://api.energy-charts.info/price?bzn=DE-LU", "second_prices: is of the bidding zone DE-LU"),
    ],
)
def test_a_second_source_is_checked_like_the_first_and_has_its_bidding_zone(tmp_path, second, told):
    places = f'"https://example.org/api?in_Domain=10YAT-APG------L", second_prices: "{second}",'
    (tmp_path / "tariff.yaml").write_text(SPOT_TARIFF.replace("prices.csv,", places))
    with pytest.raises(TariffError, match=told):
        read_tariff(tmp_path / "tariff.yaml")
