"""A market's folder on its machine, with the service that may be running on it."""

import io
import json
import re
import sqlite3
from contextlib import ExitStack, closing
from typing import NamedTuple
from unittest.mock import patch

from market.billing.pdf.invoice_pdf import _Invoice
from market.households.readings import Source
from market.storage.folder import Town
from market.storage.ledger import extend_certificate
from market.storage.settings import TEMPLATE
from tests.lives.rig.clock import simulated_time
from tests.lives.rig.commands import run_command
from tests.lives.rig.plans import comparing_plans
from tests.lives.rig.private_trades import prepare_node
from tests.lives.rig.service import Service
from tests.market.portal.conftest import QUICK_HASH, patient_portal
from tests.market.storage.editing import with_kind
from wattloom import DAY_S
from wattloom.ports import free_address, free_ports

UTILITY_IBAN = "AT483200000012345864"

UTILITY = f"""utility:
  name: Smalltown Power
  address: [Main Street 1, 1010 Smalltown]
  iban: {UTILITY_IBAN}
  creditor_id: AT61ZZZ01234567890
  vat_id: ATU12345675
  contact: office@example.org
"""

NOT_COMPARED = re.compile(
    r"lock$|\.db(-wal|-shm)?$|^ledger/|^run/|^servers/|^private/|^identity/|^meters/|^inventory/"
)
"""Files that hold no data, that are compared in another way, or that servers write at any time."""


class Document(NamedTuple):
    home: str
    cents: int


def create_market(folder, kind, tariff, now_s, *, has_private_trades):
    """Create a market with the default settings, but with slots of an hour and without planning sessions."""
    settings = TEMPLATE.substitute(
        organisation="town",
        chain_id="town",
        time_zone="Europe/Vienna",
        tariff="tariff.yaml",
        slot_minutes=60,
        address=free_address(),
    )
    settings = with_kind(settings, kind).replace('coordination = "second-order"', 'coordination = "none"')
    if has_private_trades:
        settings = settings.replace("private_trades = false", "private_trades = true")
        for usual, free in zip((7480, 7490), free_ports(2), strict=True):
            settings = settings.replace(f"_port = {usual}", f"_port = {free}")
        settings += f'\n[meters]\naddress = "{free_address()}"\n'
    town = Town.create(folder, settings, now_s=now_s)
    if has_private_trades:
        prepare_node(town)
    extend_certificate(town)  # by the machine's time, which the TLS library goes by
    town.records().close()
    (folder / "tariff.yaml").write_text(tariff)
    (folder / "customers.yaml").write_text(UTILITY)


class Installation:
    """Owns the simulated time, which all of Wattloom follows until `close`."""

    def __init__(self, folder, now_s):
        self.folder = folder
        self.service = None
        self._stopped_at_s = now_s
        self._stack = ExitStack()
        self._stack.enter_context(simulated_time(lambda: self.now_s))
        self._stack.enter_context(patient_portal())
        self._stack.enter_context(patch("market.users.user_accounts.generate_password_hash", QUICK_HASH))
        self._stack.enter_context(patch.object(_Invoice, "draw", _drawing_once(_Invoice.draw)))
        self.skipping = self._stack.enter_context(comparing_plans())
        self._stack.callback(self.stop)

    def close(self):
        self._stack.close()

    @property
    def now_s(self):
        return int(self.service.clock.seconds()) if self.service else self._stopped_at_s

    def move_clock(self, time_s):
        """Let time pass without any duty."""
        if self.service:
            self.service.call(self.service.clock.wait_until(time_s))
        else:
            self._stopped_at_s = time_s

    def start(self):
        self.service = Service(self.folder, self.now_s)

    def stop(self):
        if self.service:
            self._stopped_at_s = self.now_s
            self.service.stop()
            self.service = None

    def run(self, command, *words):
        """Run a command whose first argument is the market's folder."""
        return run_command(command, self.folder, *words)

    def confirm_recovery_code(self):
        """Type the recovery code back as its owner does, and return it."""
        code = self.run("recovery-code").stdout
        with patch("sys.stdin", io.StringIO(code)):
            assert not self.run("recovery-code", "--confirm").exit_code
        return "".join(code.split())

    def documents(self):
        """Return the issued invoices, corrections, charges and credits by their numbers."""
        files = self.folder.glob("invoices/issued/[0-9]*.json")
        issued = [json.loads(file.read_text()) for file in files]
        return {
            each["number"]: Document(
                each["party_id"].removeprefix("town."), each["balance"]["document_cents"]
            )
            for each in issued
        }

    def bank_files(self):
        return {file.stem: file.read_bytes() for file in sorted(self.folder.glob("invoices/bank/*.xml"))}

    def has_daily_bill(self, home):
        with closing(Town(self.folder).records()) as records:
            return any(each.party_id == f"town.{home}" for each in records.statements(0, self.now_s))

    def readings(self):
        with closing(Town(self.folder).records()) as records:
            return records.readings(0, self.now_s + 7 * DAY_S, source=Source.METER)

    def tariff_choices(self):
        with closing(Town(self.folder).records()) as records:
            return {home: customer.tariffs for home, customer in records.customers().items()}

    def contents(self):
        """Return what the market has stored in its files and tables, by their names."""
        found = {}
        for file in self.folder.rglob("*"):
            name = str(file.relative_to(self.folder))
            if not NOT_COMPARED.search(name) and file.is_file():
                found[name] = file.read_bytes()
        for file in (self.folder / "records.db", self.folder / "accounts.db"):
            if file.exists():
                found |= _rows_of(file)
        return found


def _rows_of(file):
    with closing(sqlite3.connect(f"file:{file}?mode=ro", uri=True, timeout=60)) as database:
        tables = [name for (name,) in database.execute("SELECT name FROM sqlite_master WHERE type = 'table'")]
        return {f"table {name}": database.execute(f"SELECT * FROM {name}").fetchall() for name in tables}


_pdfs = []


def _drawing_once(draw):
    """Give all invoices the PDF of the first one, because drawing it costs more than billing its month."""

    def draw_once(*given, **named):
        if not _pdfs:
            _pdfs.append(draw(*given, **named))
        return _pdfs[0]

    return draw_once
