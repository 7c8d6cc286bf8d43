"""Helpers that several test files share."""

from datetime import datetime, timedelta

import openpyxl

QUARTERS = [datetime(2025, 6, 16) + timedelta(minutes=15 * at) for at in range(96)]  # noqa: DTZ001 - as in a sheet


def workbook(file, **sheets):
    book = openpyxl.Workbook()
    for name, rows in sheets.items():
        sheet = book.create_sheet(name)
        for row in rows:
            sheet.append(row)
    book.save(file)
    return file


def sheet(kwh):
    return [[], [None, "Date", "Time", "kWh"], *([None, time.date(), time.time(), kwh] for time in QUARTERS)]
