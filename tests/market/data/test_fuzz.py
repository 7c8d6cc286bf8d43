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
from datetime import UTC

import pytest

from market.billing.bank.camt import read_statements
from market.data.curves.recording import Answers
from market.data.file_formats import stated_date_s
from market.data.meter_days import read_days
from market.office import home_table
from market.tariffs import sources
from market.tariffs.files import read_tariff
from market.tariffs.series import Wanted
from tests.market.billing.bank import statements
from tests.market.data.samples import homes_csv
from tests.market.data.standards import mscons_samples, samples
from tests.market.tariffs import spot_samples
from tests.market.tariffs.test_sources import AWATTAR, ENERGY_CHARTS, XML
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


def prices(file):
    return sources._read_parts(file, None, Wanted(spot_samples.VIENNA, "EUR"), sources.MAX_BYTES).series


def statement(file):
    return read_statements([("file", file.read_bytes())], ibans={statements.IBAN}, currency="EUR").statements


TABLE = "\n".join(homes_csv()) + "\n"
HOMES = (
    "meter;name;since;connection_kw;iban\nAT1;Ann;4.5.2026;14;AT611904300234573201\nAT2;Bob;2026-05-04;9,5;\n"
)
GOOD = {
    "table": (meter_file, TABLE),
    "nem12": (
        meter_file,
        samples.nem12(samples.stream("E1"), *(samples.day([0.25] * 48, n) for n in (0, 1))),
    ),
    "green-button": (meter_file, samples.feed(samples.usage_point(), *samples.series(1, [250] * 4))),
    "mscons": (meter_file, mscons_samples.single(mscons_samples.item([0.25] * 4))),
    "homes": (home_table._read, HOMES),
    "price-table": (prices, spot_samples.table({spot_samples.JUNE: [50] * 24})),
    "entsoe": (prices, XML),
    "awattar": (prices, json.dumps(json.loads(AWATTAR) | {"data": json.loads(AWATTAR)["data"][:3]})),
    "energy-charts": (prices, ENERGY_CHARTS),
    "camt": (statement, statements.document(statements.transfer(2_600, "invoice 1", name="Ann"))),
    "tariff": (read_tariff, spot_samples.SPOT_TARIFF),
}


def damaged(data, chance):
    """Return a file with a few words or pieces changed, and now and then packed, with a wrong byte."""
    for _ in range(chance.randint(1, 3)):
        pattern = chance.choice([rb"\d+", rb"\d{1,4}", rb"\w+", rb"\W", rb"[^\n>']*[\n>']"])
        found = chance.choice(list(re.finditer(pattern, data)) or [re.match(b"", data)])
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
@pytest.mark.parametrize("seeds", [10, pytest.param(2_000, marks=pytest.mark.soak)])
@pytest.mark.parametrize("kind", GOOD)
def test_a_damaged_file_is_read_or_refused(tmp_path, kind, seeds):
    (read, good), file, bugs = GOOD[kind], tmp_path / "ann.txt", {}
    file.write_bytes(good := good if isinstance(good, bytes) else good.encode())
    assert read(file)
    for seed in range(seeds):
        file.write_bytes(damaged(good, random.Random(seed)))
        try:
            with suppress(WattloomError):
                read(file)
        except Exception as bug:  # noqa: BLE001 - all kinds are reported at once
            bugs.setdefault(repr(bug)[:50], seed)
    assert bugs == {}
