"""Helpers that issue single documents and read the resulting accounts."""

import asyncio
from datetime import date
from unittest.mock import patch

from typer.testing import CliRunner

from market.billing.bank.collection import read_accounts
from market.billing.bank.payment_orders import read_orders
from market.commands.market.main import app
from market.office.invoice_runs.run import write_run
from tests.market.office.invoice_runs.support import office_of
from tests.market.service.town import start_s

JULY_5 = date(2024, 7, 5)


async def run_on(market, day):
    await market.clock.wait_until(start_s(day) + 3_600)
    return await write_run(office_of(market))


async def command(market, name, *words):
    """Run a command on the market's day."""
    with patch("market.office.current_day.bank_today", return_value=office_of(market).today):
        return await asyncio.to_thread(CliRunner().invoke, app, [name, str(market.town.path), *words])


def ordered(market):
    """Return the cents of all debits and payouts in bank files, by invoice number."""
    return sorted((each.number, each.cents) for each in read_orders(market.town.invoices))


async def account(market, home):
    return (await read_accounts(market.member("bank"), [f"town.{home}"]))[f"town.{home}"]
