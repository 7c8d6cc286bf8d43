"""Our parsers, on damaged copies of good files: each gives a result or its own refusal, and nothing else.

They run in this process, where no reader's process turns a bug into a refusal.
"""

import gzip
import io
import json
import random
import re
import zipfile
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, date
from functools import lru_cache

import pytest

from market.billing.bank.camt import read_statements
from market.meter_files.curves.recording import Answers
from market.meter_files.file_formats import stated_date_s
from market.meter_files.meter_days import read_days
from market.meter_files.splits.reading import read_split_file
from market.office.customers import home_table
from market.tariffs import sources
from market.tariffs.files import read_tariff
from market.tariffs.series import Wanted
from tests.market.billing.bank import statements
from tests.market.meter_files.samples import homes_csv
from tests.market.meter_files.splits import samples as splits
from tests.market.meter_files.standards import mscons_samples, samples
from tests.market.office.customers.member_list import MEMBERS
from tests.market.tariffs import spot_samples
from tests.market.tariffs.price_answers import AWATTAR, ENERGY_CHARTS, XML
from tests.support import searches
from wattloom.errors import WattloomError

WORDS = (
    *("", "0", "-1", "00", "24", "60", "0001", "1969", "9999", "99999999999999999999", "9" * 5_000),
    *("1e308", "1e999", "1e-999", "nan", "inf", "-0", "1,5", "²", "٣", "null", "true", "[]", "{}"),
    *('"', "'", "?", "+", ":", ";", ",", "<", "&#0;", "\0", "\n", "\r", "\ufeff", "\\ud800", "*a", "&a"),
)


def meter_file(file):
    stated_date_s(file)
    known = dict.fromkeys(("ann", "bob", "4100000001", mscons_samples.METER), 14.0)
    defaults = Answers(time_zone="Europe/Vienna")
    return read_days(file, layouts=(), defaults=defaults, connections_kw=known, zone=UTC, slot_s=3_600)[1]


def split_file(file):
    with suppress(WattloomError):
        meter_file(file)
    return [(each.shared(), each.measured()) for each in read_split_file(file).points]


def split_sheet(file):
    """Read a workbook whose sheet has the file's bytes."""
    book = splits.write_sheet(file.with_suffix(".xlsx"), ())
    with zipfile.ZipFile(book) as archive:
        members = {name: archive.read(name) for name in archive.namelist()}
    with zipfile.ZipFile(book, "w") as archive:
        for name, content in (members | {"xl/worksheets/sheet1.xml": file.read_bytes()}).items():
            archive.writestr(name, content)
    return read_split_file(book).points


def prices(file):
    return sources._read_parts(file, None, Wanted(spot_samples.VIENNA, "EUR"), sources.MAX_BYTES).series


def statement(file):
    return read_statements([("file", file.read_bytes())], ibans={statements.IBAN}, currency="EUR").statements


TABLE = "\n".join(homes_csv()) + "\n"
HOMES = (
    "meter;name;since;connection_kw;iban\nAT1;Ann;4.5.2026;14;AT611904300234573201\nAT2;Bob;2026-05-04;9,5;\n"
)
POINTS = [
    replace(
        each, starts=each.starts[:2], marks=["L1", "L3"], series={k: v[48:50] for k, v in each.series.items()}
    )
    for each in splits.community(date(2026, 10, 25), consumers=(50,))
]
SHEET = "".join(
    f'<row r="{line}">'
    + "".join(f'<c t="inlineStr"><is><t>{cell}</t></is></c>' for cell in row.split(";"))
    + "</row>"
    for line, row in enumerate(splits.report_csv(POINTS, 2023).splitlines(), 1)
)
GOOD = {
    "eda-report": (split_file, splits.report_csv(POINTS)),
    "eda-sheet": (split_sheet, f"<worksheet><sheetData>{SHEET}</sheetData></worksheet>"),
    "consumption-record": (split_file, splits.consumption_record(POINTS[1])),
    "sdat": (split_file, splits.sdat(splits.metering_data("ann", POINTS[0].starts[0], [0.25] * 4))),
    "table": (meter_file, TABLE),
    "nem12": (
        meter_file,
        samples.nem12(samples.stream("E1"), *(samples.day([0.25] * 48, n) for n in (0, 1))),
    ),
    "green-button": (meter_file, samples.feed(samples.usage_point(), *samples.series(1, [250] * 4))),
    "mscons": (meter_file, mscons_samples.single(mscons_samples.item([0.25] * 4))),
    "homes": (home_table._read, HOMES),
    "member-list": (home_table._read, "\n".join(MEMBERS).replace("|", ";")),
    "price-table": (prices, spot_samples.table({spot_samples.JUNE: [50] * 24})),
    "entsoe": (prices, XML),
    "awattar": (prices, json.dumps(json.loads(AWATTAR) | {"data": json.loads(AWATTAR)["data"][:3]})),
    "energy-charts": (prices, ENERGY_CHARTS),
    "camt": (statement, statements.document(statements.transfer(2_600, "invoice 1", name="Ann"))),
    "tariff": (read_tariff, spot_samples.SPOT_TARIFF),
}


@lru_cache(maxsize=64)  # each damage begins with the same good file
def matches(pattern, data):
    return list(re.finditer(pattern, data)) or [re.match(b"", data)]


def damaged(data, chance):
    """Return a file with a few words or pieces changed, and now and then packed, with a wrong byte."""
    for _ in range(chance.randint(1, 3)):
        pattern = chance.choice([rb"\d+", rb"\d{1,4}", rb"\w+", rb"\W", rb"[^\n>']*[\n>']"])
        found = chance.choice(matches(pattern, data))
        new = chance.choice([*(each.encode() for each in WORDS), found[0] * 2, chance.randbytes(2)])
        is_everywhere = found[0] and len(new) < 99 and chance.random() < 0.3
        data = (
            data.replace(found[0], new)
            if is_everywhere
            else data[: found.start()] + new + data[found.end() :]
        )
    if chance.random() < 0.85:
        return data
    with zipfile.ZipFile(packed := io.BytesIO(), "w") as archive:
        method = chance.choice(
            [zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED, zipfile.ZIP_BZIP2, zipfile.ZIP_LZMA]
        )
        archive.writestr(zipfile.ZipInfo("ann.xml"), data, method)
    data = bytearray(chance.choice([packed.getvalue(), gzip.compress(data, mtime=0)]))
    data[chance.randrange(-min(90, len(data)), min(90, len(data)))] = chance.randrange(256)
    return bytes(data)


@pytest.mark.filterwarnings("ignore::RuntimeWarning")  # as in a reader's process
@pytest.mark.parametrize("kind", GOOD)
def test_a_damaged_file_is_read_or_refused(tmp_path, kind):
    (read, good), file, bugs = GOOD[kind], tmp_path / "ann.txt", {}
    file.write_bytes(good := good if isinstance(good, bytes) else good.encode())
    assert read(file)
    for seed in searches.seeds(2_000):
        file.write_bytes(damaged(good, random.Random(seed)))
        try:
            with suppress(WattloomError):
                read(file)
        except Exception as bug:  # noqa: BLE001 - all kinds are reported at once
            bugs.setdefault(repr(bug)[:50], seed)
    assert bugs == {}
