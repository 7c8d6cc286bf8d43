"""Helpers that several test files share."""

import io
import sys
import zipfile
from contextlib import contextmanager
from functools import cache, partial
from pathlib import Path

import pytest

from market.meter_files import reader_process
from market.meter_files.reader_process import MEGABYTE, read_apart
from market.office.bank import service as bank
from market.office.customers.home_table import read_home_table
from market.readings import file_import
from market.tariffs import sources

on_linux = pytest.mark.skipif(sys.platform != "linux", reason="only Linux enforces a limit of memory")


def apart(function, *arguments):
    return read_apart(Path("some.csv"), partial(function, *arguments), size_bytes=0)


@contextmanager
def little_memory(monkeypatch):
    """Leave a file 24 MB, so that a test needs no gigabyte."""
    reader_process._end_idle()  # what earlier files have freed would come on top
    for each in (bank.read_statements, sources._read_parts, read_home_table, file_import.read_days):
        apart(id, each)  # loads its module
    with monkeypatch.context() as patch:
        patch.setattr(reader_process, "LEAST_MEMORY_BYTES", apart(reader_process._size_bytes) + 24 * MEGABYTE)
        yield


@cache
def swollen():
    """Return a zip file of 30 kB that is within every reader's own limits, and takes over 60 MB to read."""
    with zipfile.ZipFile(packed := io.BytesIO(), "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("a.xml", b"<a>" + b"a" * 30 * MEGABYTE + b"</a>")
    return packed.getvalue()
