"""The program that unpacks a workbook, in a process of its own with limits on memory, time and output.

A file of a few bytes can name two distant cells, and calamine then aborts its process for lack of memory.
This file imports nothing of Wattloom, so that it starts fast. It reads the workbook from standard input, and
writes pickles: the names of the sheets, then pairs of a name and some rows.
"""

import io
import operator
import pickle
import re
import resource
import sys
import warnings
import zipfile
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from typing import Any

REFUSED, TOO_MANY_CELLS = 3, 4
"""Exit codes."""

Shown = dict[tuple[int, int], str | None]
"""The displayed text of cells, by zero-based row and column; None if the number format is not understood."""

FORMAT_TOKEN = re.compile(r'"[^"]*"|\[[^\]]*\]|[\\_*].|General|.', re.IGNORECASE | re.DOTALL)
CONDITION = re.compile(r"\[(<=|>=|<>|<|>|=)(-?\d+(?:\.\d+)?)\]")
COMPARE = {
    "<": operator.lt,
    "<=": operator.le,
    "=": operator.eq,
    ">": operator.gt,
    ">=": operator.ge,
    "<>": operator.ne,
}
PLACES = {"0": "0", "#": "", "?": ""}
"""The digit placeholders of number formats, and what each displays if there is no digit at its position."""


def formatted(value: str | int, code: str) -> str | None:
    """Return a text or a whole number as a cell's format shows it; None if the format is not understood.

    Decimals, exponents and separators of thousands are left out: they belong to no ID.
    Source: ECMA-376, part 1, 18.8.31.
    """
    tokens = _section(value, code)
    if isinstance(value, str):
        return "".join(value if each == "@" else _literal(each) for each in tokens) or value
    tokens = ["#" if each.lower() in ("general", "@") else each for each in tokens]
    places = [at for at, each in enumerate(tokens) if each in PLACES]
    if not places or "%" in tokens or tokens.count(".") > 1 or ("/" in tokens and "?" in tokens):
        return None
    if {"E", "e"} & set(tokens) and {"+", "-"} & set(tokens[places[-1] - 2 :]):
        return str(value)
    if "." in tokens:
        point = tokens.index(".")
        if tokens[:point].count("0") > 1 or point < places[0]:
            return None
        tokens = tokens[:point] + tokens[places[-1] + 1 :]
    digits = str(value)
    shown = []
    for at, token in reversed(list(enumerate(tokens))):
        if token in PLACES:
            rest = "" if at == places[0] else digits[:-1]
            shown.append(digits[len(rest) :] or PLACES[token])
            digits = rest
        elif token != ",":  # noqa: S105 - no password
            shown.append(_literal(token))
    return "".join(reversed(shown))


def _section(value: str | int, code: str) -> list[str]:
    """Return the tokens of the part of a format that applies to a value; none if no part does."""
    sections: list[list[str]] = [[]]
    for token in FORMAT_TOKEN.findall(code):
        if token == ";":  # noqa: S105 - no password
            sections.append([])
        else:
            sections[-1].append(token)
    if isinstance(value, str):
        return sections[-1] if "@" in sections[-1] else []
    for tokens in sections:
        if all(COMPARE[each[1]](value, float(each[2])) for each in map(CONDITION.fullmatch, tokens) if each):
            return tokens
    return []


def _literal(token: str) -> str:
    if token[0] in "[_*":  # colours, conditions and locales; padding
        return ""
    return token[1:] if token[0] == "\\" else token.strip('"')


def _shown_in_xlsx(book: Any, sheet: str, height: int, width: int) -> Shown:  # noqa: ANN401 - openpyxl has no types
    shown: Shown = {}
    for row, cells in enumerate(book[sheet].iter_rows(max_row=height, max_col=width)):
        for column, cell in enumerate(cells):
            if (value := cell.value) is None:
                continue
            code = cell.number_format
            if cell.data_type == "e":
                shown[row, column] = value
            elif cell.data_type == "n" and value >= 0 and value == int(value):
                shown[row, column] = str(int(value)) if code == "General" else formatted(int(value), code)
            elif cell.data_type == "s" and code not in ("General", "@"):
                shown[row, column] = formatted(value, code)
    return shown


def _shown_in_ods(archive: zipfile.ZipFile, sheet: str, height: int, width: int) -> Shown:
    """Return the text that OpenDocument stores beside each number. Source: ODF 1.3, part 3, 9.1.4."""
    from xml.etree.ElementTree import iterparse

    table, office, text = (
        f"{{urn:oasis:names:tc:opendocument:xmlns:{each}:1.0}}" for each in ("table", "office", "text")
    )
    shown: Shown = {}
    row, name = 0, None
    for event, element in iterparse(archive.open("content.xml"), ("start", "end")):  # noqa: S314 - limited
        if event == "start" and element.tag == f"{table}table":
            row = 0
            name = element.get(f"{table}name")
        elif event == "end" and element.tag == f"{table}table-row":
            rows = range(row, row + int(element.get(f"{table}number-rows-repeated", 1)))
            column = 0
            for cell in element if name == sheet else ():
                columns = range(column, column + int(cell.get(f"{table}number-columns-repeated", 1)))
                seen = "".join(part for line in cell.findall(f"{text}p") for part in line.itertext())
                if cell.get(f"{office}value") or seen.startswith(("#", "Err:")):
                    seen = _undecorated(seen, cell.get(f"{office}value", ""))
                    for at in range(rows.start, min(rows.stop, height)):
                        shown |= {(at, each): seen for each in range(column, min(columns.stop, width))}
                column = columns.stop
            row = rows.stop
            element.clear()
    return shown


def _undecorated(seen: str, value: str) -> str:
    """Strip decimals, exponent and thousands separators from a displayed whole number, like `formatted`."""
    decorated = r"[1-9]\d*([.,'\s]\d{3})*([.,]0+)?|\d([.,]\d+)?E\+\d+|#*"
    whole = value.removesuffix(".0")
    return whole if whole.isdecimal() and re.fullmatch(decorated, seen) else seen


def _rows_as_shown(data: bytes, sheets: dict[str, Any]) -> Iterator[tuple[str, Iterator[list[object]]]]:
    """Yield each sheet's rows; a non-text cell is a pair of its value and its displayed text."""
    # openpyxl would load these if it found them, and they reserve much memory.
    sys.modules.update(dict.fromkeys(("numpy", "pandas", "PIL")))  # type: ignore[arg-type]
    import openpyxl

    book = None
    for name, sheet in sheets.items():
        rows = sheet.to_python(skip_empty_area=False)
        shown = Shown()
        try:
            archive = zipfile.ZipFile(io.BytesIO(data))
            if rows and "content.xml" in archive.namelist():
                shown = _shown_in_ods(archive, name, len(rows), len(rows[0]))
            elif rows:
                book = book or openpyxl.load_workbook(io.BytesIO(data), read_only=True, data_only=True)
                shown = _shown_in_xlsx(book, name, len(rows), len(rows[0]))
        except MemoryError:
            raise
        except Exception:  # noqa: BLE001 - xls, xlsb or odd styles: the caller sees that formats are unknown
            shown = {}
        for at, row in enumerate(rows):
            row[:] = (
                shown.get((at, column)) or cell if isinstance(cell, str) else (cell, shown.get((at, column)))
                for column, cell in enumerate(row)
            )
        yield name, iter(rows)


def main(memory_bytes: int, cpu_s: int, output_bytes: int, most_cells: int, as_shown: int) -> int:
    """Unpack the workbook on standard input, and return the exit code."""
    limits = {"AS": memory_bytes, "CPU": cpu_s, "CORE": 0}
    for kind, most in limits.items():
        with suppress(ValueError, OSError):  # a lower limit holds already, or the system has none
            resource.setrlimit(getattr(resource, f"RLIMIT_{kind}"), (most, most))
    warnings.simplefilter("ignore")
    from python_calamine import CalamineError, CalamineWorkbook

    data = sys.stdin.buffer.read()
    try:
        book = CalamineWorkbook.from_filelike(io.BytesIO(data))
        sheets = {name: book.get_sheet_by_name(name) for name in book.sheet_names}
    except CalamineError as failure:
        return TOO_MANY_CELLS if "Cell limit" in str(failure) else REFUSED
    if any(each.height * each.width > most_cells for each in sheets.values()):
        return TOO_MANY_CELLS

    def send(record: object) -> None:
        nonlocal output_bytes
        if (output_bytes := output_bytes - len(pickled := pickle.dumps(record))) < 0:
            raise MemoryError  # the parent process would have to hold the whole output in memory
        sys.stdout.buffer.write(pickled)

    send(list(sheets))
    values = ((name, each.iter_rows() if each.height else iter(())) for name, each in sheets.items())
    for name, rows in _rows_as_shown(data, sheets) if as_shown else values:
        size = max(200, 100_000 // max(sheets[name].width, 1))  # as the blocks of a text
        send((name, list(islice(rows, size))))
        while block := list(islice(rows, size)):
            send((name, block))
    return 0


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
