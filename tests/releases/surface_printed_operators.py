"""More scenarios of `surface_printed`: the commands of clerks, grid operators and those who run a ledger.

Add lines, but change none. Days are those of a practice market, whose clock stands until it is moved.
"""

import json
import re
import shutil
from pathlib import Path

from tests.loadtest.town_results import saved, town
from tests.releases.shell import unpack
from wattloom.ports import free_address, reserve_hundred

STORED = "4b3a78b/stored.tar.xz"
AT_TOWN = "--town town"


def practice(shell):
    """Ten customers' April, and the money for it."""
    shell.serve(f"market practice town --customers 10 --address {free_address()}", ready="sign in as clerk")
    shell.run("market advance town 2026-03-31")  # its first day: waits until others can learn port and time
    _customers(shell)
    _grid(shell)
    _invoices(shell)
    _bank(shell)
    _documents(shell)
    shell.record("market backup --json", "town --to town.tar.gz")
    shell.record("market verify-backup --json", "town.tar.gz")


def _customers(shell):
    shell.record("market import-homes --json", "town town-desk/customers.csv --write")
    Path("slips.csv").write_text("home,name,iban\nhome0001,Ann Other,\nhome0002,Bob Other,AT00\n")
    shell.record("market import-homes --json", "town slips.csv", codes=(2,))
    shell.record("market export-homes --json", "town homes.csv")
    shell.record("market invite-homes --json", "town --write --letters letters.csv")


def _grid(shell):
    """State a limit, and call a reserve whose event is then settled."""
    shell.run("grid enrol town")
    shell.run(f"grid fund 100 --reference first {AT_TOWN}")
    shell.record("grid open --json", f"standby --service reserve --price 0.50 --ready-price 0.02 {AT_TOWN}")
    shell.run("market advance town 2026-04-10")  # the service fixes baselines
    shell.record("grid group --json", f"lane home0001 home0002 {AT_TOWN}")
    window = "2026-04-11T17:00 2026-04-11T21:00"
    shell.record("grid limit --json", f"lane {window} --import-kw 9 --export-kw 9 {AT_TOWN}")
    shell.record("grid limits --json", f"--day 2026-04-11 {AT_TOWN}")
    shell.run(f"grid opt-in standby --kw 1 --as home0001 {AT_TOWN}")
    event = f"standby 2026-04-11T09:00 {AT_TOWN}"
    shell.record("grid announce --json", f"{event} --minutes 240")
    shell.run("market advance town 2026-04-11")
    shell.record("grid call --json", f"standby --minutes 60 {AT_TOWN}")
    shell.run("market advance town 2026-04-14")
    shell.record("grid event --json", event)
    shell.record("grid status --json", AT_TOWN)


def _invoices(shell):
    shell.record("market move --json", "town home0003 --out 2026-04-03 --next home0011")
    shell.record("market change-meter --json", "town home0004 AT0020004 --at 2026-04-09T11:00")
    shell.run("market advance town 2026-05-04 --stopped")  # which is quicker than day by day
    shell.record("market invoices --json", "town", codes=(1,))  # home0011 is held back: it has no customer
    customer = "--set 'name=Home 11' --set 'address=Lane 3, 1010 Town' --set iban=AT611904300234573201"
    shell.record("market customer --json --write", f"town home0011 {customer}")
    shell.record("market invoices --json", "town --write")
    shell.record("market invoices --json --list", "town")
    shell.record("market customer --json", "town home0001")
    shell.record("market bank-files --json", "town")
    shell.record("market bank-files --json --renew debits-1-11.xml", "town")
    shell.run("market proof town --home home0001 --period 2026-04 --to proof.json")
    shell.record("bill check --json", "proof.json --genesis town/ledger/genesis.json")


def _bank(shell):
    """The debit of invoice 7 comes back, and invoice 11 is paid twice: in cash, and by transfer."""
    for file in Path("town/invoices/bank").glob("*.xml"):
        shutil.copy(file, "town-desk/to-bank")
    shell.record("market mark-paid --json", "town 11 --note cash --write")
    shell.run("market advance town 2026-05-12")
    shell.record("market statement --json", "town town-desk/statement-2026-05-12.xml --write")
    shell.record("market arrears --json", "town")
    movements = json.loads(shell.record("market arrears --json --movements", "town"))
    [transfer] = (each["movement_id"] for each in movements if each["name"] == "Home 11")
    shell.record("market set-aside --json", f"town {transfer}")
    shell.record("market assign --json", f"town {transfer} 11 --write")
    shell.record("market arrears --json", "town")
    shell.record("market refund --json", "town 11 --write")
    shell.record("market collect-again --json", "town 7 --write")
    shell.record("market bookkeeping --json", "town --month 2026-05")


def _documents(shell):
    """Single documents, accounts and letters, after the month's eleven invoices."""
    shell.record("market charge --json", "town home0001 12.50 --text 'Meter test' --write")
    shell.record("market credit --json", "town home0002 5 --text Goodwill")
    shell.record("market cancel --json", "town 12")
    shell.run("market customer town home0001 --set 'name=Ann Other' --write")
    shell.record("market reissue --json", "town 12")
    shell.record("market write-off --json", "town 12 --note insolvent")
    shell.record("market invoice-terms --json", "town home0002 --period year --instalment 60")
    shell.record("market account --json", "town home0001")
    shell.record("market join-accounts --json", "town home0001 home0002 --anyway")
    shell.record("market remind --json", "town --anyway")
    shell.record("market mail --json", "town")
    shell.record("market by-post --json", "town")
    shell.record("market changes --json", "town")
    shell.record("market users --json", "town")
    shell.record("market verify-log --json", "town")


def upkeep(shell):
    """Commands that need no server."""
    unpack("a6a5cb2/format-0.tar.xz", Path(), "conformance")
    shell.record("ledger carry-over --json", "conformance ledger")
    shell.record("ledger upgrade --json", "ledger")
    unpack(STORED, Path(), "home")
    shell.record("home status --json", "home/home", codes=(1,))  # its agent does not run
    shell.record("tariff check --json", "de-energy-sharing-2026")
    shell.run("market init town")
    settings = Path("town/market.toml")  # the next command starts the ledger, whose usual port may be taken
    settings.write_text(re.sub(r"127\.0\.0\.1:\d+", free_address(), settings.read_text("utf-8")), "utf-8")
    shell.record("market renew-keys --json", "town")
    shell.record("market replace-key --json", "town bank")
    Path("new.yaml").write_text(
        Path("town/tariff.yaml").read_text("utf-8").replace("cents_per_kwh: 24", "cents_per_kwh: 25")
    )
    shell.record("market change-tariff --json", "town new.yaml")
    # Made-up reports, because what a real load test measures depends on the machine.
    small, large = (saved(Path(f"{homes}.json"), town(homes)) for homes in (100, 1_000))
    shell.record("loadtest check --json", f"{small} {large}")


def founding(shell):
    names = ["north", "east", "south", "west"]
    spec = {"chain_id": "valley", "organisations": names, "base_port": reserve_hundred().start}
    Path("spec.yaml").write_text(json.dumps(spec))
    for name in names:
        shell.record("network prepare --json", f"{name} --spec spec.yaml --organisation {name}")
    parts = " ".join(f"{name}/{name}.part.json" for name in names)
    shell.record("network assemble --json", f"{parts} --out founding.json")
    review = json.loads(shell.record("network review --json", "north founding.json"))
    shell.record("network confirm --json", f"north founding.json --genesis-hash {review['genesis_hash']}")
    unpack(STORED, Path(), "network")
    shell.record("network compact --json", "network/net west-1")  # only a node that has run has stores
