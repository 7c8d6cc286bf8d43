"""What a user sees of stored data: a release notes it, and every later one must see it again."""

import asyncio
import hashlib
import json
import os
import sqlite3
import subprocess
import sys
from contextlib import closing, contextmanager
from datetime import date, datetime
from pathlib import Path

import msgspec

from market.billing.bank.items import open_items
from market.billing.invoicing.documents import read_issued
from market.home_app.alone.prices import HomePrices
from market.home_app.folder import HomeFolder
from market.households.readings import Source
from market.portal.app import create_app
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.views import open_views
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from market.users.user_accounts import Accounts
from tests.market.service.town import opened, start_s
from tests.releases.shell import HERE, ask, attempt, run, serving

PERSON = {"name": "stored", "password": "three plain words"}
UTILITIES = ("north", "east")
LEDGER = ("chain_id", "genesis_hash", "height", "transactions")
PEER_SLOTS = {
    name: {"market_id": "town", "slot_start_s": int(datetime.fromisoformat(f"{day}T12:00+01:00").timestamp())}
    for name, day in (("billed", "2024-06-30"), ("cleared", "2024-07-03"), ("open", "2024-07-04"))
}
TWO_WAY_DAY = date(2024, 7, 1)


@contextmanager
def portal_of(path):
    """Give a browser for a town's portal, at the time of its last duty."""
    town = Town(path)
    with (
        closing(town.records()) as records,
        closing(open_views(town)) as views,
        closing(Accounts(town.accounts_url)) as accounts,
    ):
        portal = Portal(town, records, Views(views), accounts, lambda: records.last_entry().at_s, None)
        yield create_app(portal).test_client()


def only(found, *names):
    return {name: found[name] for name in names}


def ledger(folder):
    return {
        "verify": ask(f"ledger verify {folder}"),
        "status": only(ask(f"ledger status {folder}"), *LEDGER),
        "blocks": ask(f"ledger blocks {folder} --to 5"),
    }


def town():
    with portal_of(Path("town")) as browser:
        browser.post("/sign-in", data=PERSON)
        statement = browser.get("/money/day/2024-06-29/statement").get_data(as_text=True)
        month = browser.get("/money/month/2024-06.csv").get_data(as_text=True).splitlines()
    invoices = read_issued(Path("town/invoices"))
    return {
        "ledger": ledger("town/ledger"),
        "status": only(ask("market status town"), "organisation", "homes", "last_slot", "journal"),
        "homes": ask("market homes town"),
        "bills": ask("market bills town --month 2024-06"),
        "bills of a home": ask("market bills town --month 2024-07 --home home0002"),
        "statement": json.loads(statement),
        "month in the portal": month,
        "invoices": [[each.number, each.home, each.month, each.payment.due_cents] for each in invoices],
        "documents": documents(Path("town/invoices")),
    }


def documents(folder):
    """Return the hash of each file that went to a home or a bank."""
    files = (each for each in sorted(folder.rglob("*.*")) if each.is_file())
    return {str(each.relative_to(folder)): hashlib.sha256(each.read_bytes()).hexdigest() for each in files}


@contextmanager
def running_valley():
    """Serve the valley's ledger, and give the options that lead to it."""
    at = json.loads(Path("addresses.json").read_text())
    for server in ("ledger", "service"):  # their TLS certificates last a year, and this data longer
        run(f"identity renew-tls {server}/tls --authority {server}/tls")
    with serving(f"ledger serve ledger --address {at['ledger']}", "serving"):
        yield at, f"--ledger {at['ledger']} --ledger-ca ledger/tls/tls-ca.pem"


def valley():
    found = {
        "ledger": ledger("ledger"),
        "purses": ask("purse list wallet"),
        "meter": run("meter status meters/one --epoch 1").split(),
        "negotiations": [only(each, "side", "terms") for each in ask("negotiate list talks/ann")],
        "declared": json.loads(run("hold trades node")),
    }
    with running_valley() as (at, options):
        found["account"] = ask(
            f"query accounts:statement --as keys/ben {options}", '{"party_id": "north.ben"}'
        )
        with serving(f"identity serve service --address {at['identity']}", "serving"):
            service = f"--service {at['identity']} --tls-ca service/tls/tls-ca.pem"
            issued = ask(f"identity list --as keys/office {service}")
        with serving("hold serve node", "holding money"):
            pass
    found["certificates"] = [
        {k: v for k, v in each.items() if k not in ("state", "status")} for each in issued
    ]
    return found


def network():
    return {"verify": ask("ledger verify net")}


def books(town):
    return {
        "ledger": ask(f"ledger verify {town}/ledger")["genesis_hash"],
        "bills": ask(f"market bills {town} --month 2026-04"),
        "invoices": ask(f"market invoices {town} --list"),
        "open items": [[each.number, each.open_cents] for each in open_items(Path(town, "invoices"))],
        "documents": documents(Path(town, "invoices")),
    }


def proof():
    genesis_hash = ask("ledger status town/ledger")["genesis_hash"]
    return ask(f"bill check proof.json --genesis {genesis_hash}")


def office():
    found = {"books": books("town"), "proof": proof()}
    run("market verify-backup town.tar.gz")
    run(f"market restore town.tar.gz restored --take-over --last-invoice {len(found['books']['open items'])}")
    return found | {"restored": books("restored")}


def parts():
    found = {}
    for name, key in (("plain", ""), ("encrypted", "--key backup.key")):
        [backup] = Path(name).glob("*.tar.gz*")
        run(f"market verify-backup {backup} {key}")
        run(f"market restore {backup} {name}-town --take-over --last-invoice 3 {key}")
        found[name] = {
            "bills": ask(f"market bills {name}-town --month 2024-06"),
            "documents": documents(Path(f"{name}-town/invoices")),
        }
    return found


def tariffs():
    found = {"market": _priced_homes("town"), "proof": proof()}
    # The old folder is gone, as after the loss of the machine.
    Path("town").rename("lost")
    Path("code.txt").chmod(0o600)
    run("market restore town.tar.gz.age restored --take-over --last-invoice 4 --key code.txt")
    return found | {"restored": _priced_homes("restored")}


def _priced_homes(folder):
    town = Town(Path(folder))
    invoices = read_issued(town.invoices)
    with closing(sqlite3.connect(town.path / "servers/hold-node/hold.db")) as hold_node:
        [(orders,)] = hold_node.execute("SELECT count(*) FROM orders")
    return {
        "bills": ask(f"market bills {folder} --month 2024-06"),
        "invoices": {each.home: each.asked_cents for each in invoices},
        "documents": documents(town.invoices),
        "orders of purses": orders,
    }


def late():
    invoices = read_issued(Path("town/invoices"))
    with closing(Town(Path("town")).records()) as records:
        undecided = {each.home: each.state for each in records.open_corrections()}
    return {
        "ledger": ledger("town/ledger"),
        "invoices": [[each.number, each.home, each.asked_cents] for each in invoices],
        "documents": documents(Path("town/invoices")),
        "open corrections": undecided,
    }


def moved():
    return {
        "earlier ledger": ask("ledger verify town/ledger"),
        "network": ask("ledger verify net"),
        "proofs": [ask(f"bill check {each}.json --genesis net/genesis.json") for each in ("june", "day")],
        "documents": documents(Path("town/invoices")),
    }


def dropped():
    return {
        "proof": proof(),
        "bills": ask("market bills town --month 2024-06"),
        "verify": ask("ledger verify town/ledger --checkpoint checked"),
    }


def peers():
    found = town()
    run("identity renew-tls town/ledger/tls --authority town/ledger/tls")
    return found | asyncio.run(_order_books())


async def _order_books():
    found = {}
    clock = ReplayClock(PEER_SLOTS["cleared"]["slot_start_s"])
    async with opened(Town(Path("town")), clock) as market:
        for name, slot in PEER_SLOTS.items():
            found[name] = {
                query: await raw_answer(market.member("auditor"), f"auction:{query}", slot)
                for query in ("read_slot", "list_orders", "list_exposures")
            }
    return found


def batches():
    found = town()
    with portal_of(Path("town")) as browser:
        browser.post("/sign-in", data=PERSON)
        found["both registers"] = json.loads(browser.get(f"/money/day/{TWO_WAY_DAY}/statement").text)
    run("identity renew-tls town/ledger/tls --authority town/ledger/tls")
    return found | asyncio.run(_batched_day())


async def _batched_day():
    day_start_s = start_s(TWO_WAY_DAY)
    period = {"organisation": "town", "slot_start_s": day_start_s}
    noon = {"market_id": "town", "slot_start_s": day_start_s + 12 * 3_600}
    clock = ReplayClock(PEER_SLOTS["cleared"]["slot_start_s"])
    async with opened(Town(Path("town")), clock) as market:
        auditor = market.member("auditor")
        return {
            "period": await raw_answer(auditor, "metering:read_period", period),
            "sums": await raw_answer(auditor, "metering:read_sums", period | {"version": 2}),
            "book": await raw_answer(auditor, "auction:read_slot", noon),
            "orders": await raw_answer(auditor, "auction:list_orders", noon),
        }


def home():
    folder = HomeFolder(Path("home"))
    store = folder.store(folder.settings(), folder.facts())
    stored = {
        "settings": folder.settings(),
        "market": folder.facts(),
        "key": folder.key.public_key.spki,
        "readings": {each.value: store.readings(0, 2**40, source=each) for each in Source},
        "plans": store.plans(),
        "bills": store.bills(),
    }
    status = json.loads(attempt("home status home --json").stdout)
    return json.loads(msgspec.json.encode(stored)) | {"status": status}


def alone():
    folder = HomeFolder(Path("home"))
    settings = folder.settings()
    folder.align_history(settings)  # as the agent does when it starts
    facts = folder.facts_for(settings)
    store = folder.store(settings, facts)
    status = json.loads(attempt("home status home --json").stdout)
    spot = HomePrices(facts.tariff, store, folder.path)
    slots = facts.calendar.slots_of(date.fromisoformat(status["savings"][-1]["day"]))
    prices = facts.tariff.with_spot(spot).prices(slots)
    stored = {
        "settings": settings,
        "key": folder.key.public_key.spki,
        "readings": store.readings(0, 2**40, source=Source.LIVE),
        "plans": store.plans(),
        "prices": {"utility": prices.utility.tolist(), "feed_in": prices.feed_in.tolist()},
    }
    return json.loads(msgspec.json.encode(stored)) | {"status": status}


def joint():
    found = {name: ask(f"market bills {name} --month 2024-06") for name in UTILITIES}
    found["ledger"] = ledger("ledger")
    found["proof"] = ask("bill check proof.json --genesis ledger/genesis.json")
    return found


def python_with_plugin(*arguments):
    """Run Python with the plug-in that is installed in the folder `site`, and return what it prints."""
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(["site", str(HERE.parents[1])])}
    command = [sys.executable, "-B", *arguments]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def plugin():
    digests = "from network.application.rules import installed_rules; print(installed_rules().plugins)"
    return {
        "verify": json.loads(python_with_plugin("-m", "wattloom", "ledger", "verify", "ledger", "--json")),
        "digests": python_with_plugin("-c", digests),
    }


def private():
    return json.loads(python_with_plugin("-m", "tests.releases.private_prices", "look"))


def staff():
    found = {"users": ask("market users town")}
    token = {"Authorization": f"Bearer {Path('token.txt').read_text()}"}
    with portal_of(Path("town")) as browser:
        found["invoices"] = browser.get("/api/v1/invoices", headers=token).json
        found["beyond the token"] = browser.patch("/api/v1/customers/home0001", headers=token).status_code
        browser.post("/sign-in", data=PERSON | {"name": "clerk"})
        found["pages"] = {page: browser.get(f"/office/{page}").status_code for page in ("invoices", "users")}
    return found


def columns(db):
    """Return the columns of an SQLite database, and close it."""
    with closing(db):
        every = "SELECT t.name, c.name, c.type FROM sqlite_master t, pragma_table_info(t.name) c"
        return sorted(db.execute(every))


async def raw_answer(client, function, argument):
    """Return a query's answer as plain JSON."""
    return await client.evaluate(function, argument, dict)


def differences(expected, found, path="$"):
    """Yield what is not seen again; further fields are welcome."""
    if isinstance(expected, dict) and isinstance(found, dict):
        for name, each in expected.items():
            yield from differences(each, found.get(name, "gone"), f"{path}.{name}")
    elif isinstance(expected, list) and isinstance(found, list) and len(expected) == len(found):
        for place, both in enumerate(zip(expected, found, strict=True)):
            yield from differences(*both, f"{path}[{place}]")
    elif expected != found:
        yield f"{path} was {expected!r}, and is {found!r}"
