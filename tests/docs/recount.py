"""The clerk's month, counted again from the files that went in and came out. It imports nothing of Wattloom.

The rules are those of the manual: sharing by use in the middle of the narrowest prices, estimates by like
days, and rounding.
"""

import csv
import json
import re
from collections import Counter, defaultdict
from datetime import datetime, timedelta
from decimal import Decimal
from math import floor
from typing import NamedTuple
from xml.etree import ElementTree

import numpy as np
import yaml


def days(first, last):
    return [first + timedelta(more) for more in range((last - first).days + 1)]


def read_meters(files, home_of):
    """Return import less export by day and home, (24,) Wh; `home_of` takes a meter ID and a day."""
    found = defaultdict(lambda: defaultdict(lambda: np.zeros(24, dtype=int)))
    for file in files:
        for row in csv.DictReader(file.read_text("utf-8").splitlines()):
            start = datetime.fromisoformat(row["interval_start"])
            net_wh = int(1000 * (Decimal(row["import_kwh"]) - Decimal(row["export_kwh"])))
            found[start.date()][home_of(row["meter_id"], start.date())][start.hour] = net_wh
    return {day: dict(homes) for day, homes in found.items()}


def with_estimates(measured, home):
    """Give a home's silent days the mean of its last four measured workdays, or days of weekends."""
    known = {}
    for day, homes in measured.items():
        alike = [
            measured[each][home]
            for each in sorted(measured)
            if each < day and home in measured[each] and (each.weekday() < 5) == (day.weekday() < 5)
        ]
        known[day] = homes if home in homes else homes | {home: np.round(np.mean(alike[-4:], axis=0))}
    return known


class Prices(NamedTuple):
    """In cents per Wh for each hour, but for the last three."""

    utility: np.ndarray
    fee: np.ndarray
    feed_in: float
    fixed_cents: float
    vat: float
    shares: bool = True

    @classmethod
    def of(cls, tariff):
        utility, fee = (_by_hour(tariff["charges"], source) for source in ("utility", "neighbours"))
        [feed_in], [fixed] = tariff["feed_in"], tariff["fixed"]
        return cls(
            utility,
            fee,
            feed_in["cents_per_kwh"] / 1000,
            100 * fixed["per_month"],
            tariff["vat_percent"] / 100,
            tariff.get("shares", True),
        )


def _by_hour(charges, source):
    """Add up the charges. A line with hours replaces the earlier one of its name in these hours."""
    lines = defaultdict(lambda: np.zeros(24))
    for each in (each for each in charges if each["energy_from"] == source):
        first, end = map(int, re.findall(r"(\d\d):00", each.get("hours", "00:00-24:00")))
        hours = np.arange(first, end if first < end else end + 24) % 24
        lines[each["name"]][hours] = each["cents_per_kwh"] / 1000
    return sum(lines.values())


class Tariffs:
    """The tariffs of a file, and the narrowest prices of those that share; `names` has each home's tariff."""

    def __init__(self, file, names, named_from):
        main = yaml.safe_load(file.read_text("utf-8"))
        self._names, self._named_from = names, named_from
        self._prices = {"": Prices.of(main)} | {
            each["name"]: Prices.of(main | each) for each in main["tariffs"]
        }
        sharing = [each for each in self._prices.values() if each.shares]
        fee = np.min([each.fee for each in sharing], axis=0)
        utility = np.min([each.utility - each.fee for each in sharing], axis=0) + fee
        self._narrowest = Prices(utility, fee, max(each.feed_in for each in sharing), 0, 0)

    def narrowest(self, day):
        """Days that were opened before any home had a named tariff keep the main tariff's prices."""
        return self._narrowest if day >= self._named_from else self._prices[""]

    def of(self, home):
        return self._prices[self._names.get(home, "")]


def costs_of_day(tariffs, day, homes, *, on_ledger=False):
    """Return by home what it pays for energy and what it earns, in cents without VAT."""
    net_wh = np.array([wh * tariffs.of(home).shares for home, wh in homes.items()])
    drawn_wh, fed_wh = np.maximum(net_wh, 0), np.maximum(-net_wh, 0)
    shared_wh = np.minimum(drawn_wh.sum(0), fed_wh.sum(0))
    bought_wh, sold_wh = (wh * shared_wh / np.maximum(wh.sum(0), 1) for wh in (drawn_wh, fed_wh))
    narrowest = tariffs.narrowest(day)
    inside = (narrowest.utility - narrowest.fee + narrowest.feed_in) / 2
    costs = {}
    for row, home in enumerate(homes):
        pays = (drawn_wh[row] - bought_wh[row]) * narrowest.utility + bought_wh[row] * (
            inside + narrowest.fee
        )
        earns = (fed_wh[row] - sold_wh[row]) * narrowest.feed_in + sold_wh[row] * inside
        if not on_ledger:
            own = tariffs.of(home)
            bought, sold = _in_whole_wh(bought_wh[row]), _in_whole_wh(sold_wh[row])
            pays += (homes[home].clip(min=0) - bought) * own.utility + bought * (own.fee - narrowest.fee)
            pays -= (drawn_wh[row] - bought) * narrowest.utility
            earns += ((-homes[home]).clip(min=0) - sold) * own.feed_in
            earns -= (fed_wh[row] - sold) * narrowest.feed_in
        costs[home] = pays.sum(), earns.sum()
    return costs


def _in_whole_wh(hours_wh):
    """Round a day's hours so that their running sum stays within half a Wh."""
    return np.diff(np.floor(hours_wh.cumsum() + 0.5), prepend=0)


def ledger_cents(tariffs, readings, billed):
    """Return by home what the ledger takes for some days."""
    found = Counter()
    for day in billed:
        for home, (pays, earns) in costs_of_day(tariffs, day, readings[day], on_ledger=True).items():
            found[home] += pays - earns
    return found


def invoice_cents(tariffs, readings, month):
    """Return by home the total of a month's invoice."""
    net, income = Counter(), Counter()
    for day in month:
        for home, (pays, earns) in costs_of_day(tariffs, day, readings[day]).items():
            net[home] += pays + tariffs.of(home).fixed_cents / len(month)
            income[home] -= earns
    return {
        home: sum(floor(part + 0.5) for part in (net[home], net[home] * tariffs.of(home).vat, income[home]))
        for home in net
    }


class Invoice(NamedTuple):
    home: str
    total_cents: int
    due_cents: int


def read_invoices(folder):
    """Return the invoices by number, in order."""
    found = {}
    for issued in (json.loads(file.read_bytes()) for file in folder.glob("*.json")):
        total = sum(issued["invoice"][part] for part in ("net_cents", "vat_cents", "income_cents"))
        found[issued["number"]] = Invoice(
            issued["party_id"].split(".")[1], total, issued["payment"]["due_cents"]
        )
    return dict(sorted(found.items()))


def _cents(text):
    return int(100 * Decimal(text))


def _invoice_in(text):
    return int(re.search(r"invoice-(\d+)", text)[1])


def read_orders(files):
    """Return invoice, IBAN and cents of each debit (positive) and payout in SEPA files."""
    return [
        (
            _invoice_in(each.findtext(".//{*}EndToEndId")),
            each.findtext(".//{*}IBAN"),
            sign * _cents(each.findtext(".//{*}InstdAmt")),
        )
        for file in files
        for sign, name in ((1, "DrctDbtTxInf"), (-1, "CdtTrfTxInf"))
        for each in ElementTree.parse(file).iterfind(f".//{{*}}{name}")
    ]


def _signed(element):
    return _cents(element.findtext("{*}Amt")) * (1 if element.findtext("{*}CdtDbtInd") == "CRDT" else -1)


def read_statements(files):
    """Return invoice and cents of each movement, and by how much the balance has grown."""
    documents = [ElementTree.parse(file) for file in sorted(files)]
    moved = [
        (_invoice_in(" ".join(each.itertext())), _signed(each))
        for document in documents
        for each in document.iterfind(".//{*}TxDtls")
    ]
    balances = [_signed(each) for document in documents for each in document.iterfind(".//{*}Bal")]
    return moved, balances[-1] - balances[0]
