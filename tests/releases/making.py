"""Small data that a release stores by its own code, in the current folder; all keys are throw-away."""

import asyncio
import base64
import json
import os
import shutil
import subprocess
from contextlib import ExitStack, closing
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

from chaincode.genesis import GenesisAccount
from identity.credentials import load_pem
from market.simulation.replay import town as replayed_town
from market.simulation.replay.run import replay
from market.users.user_accounts import Accounts, Role
from network.consortium.checks import with_free_ports
from network.consortium.create import create_network
from network.consortium.spec import NetworkSpec, Parameters
from tests.identity.postgres import _programs
from tests.market.negotiation.folders import make_offer
from tests.market.service.duties.invoiced_month import CUSTOMERS
from tests.market.simulation.replay.days import JUNE, TARIFF, write_days
from tests.network.waiting import wait_for
from tests.releases.looks import PERSON, portal_of
from tests.releases.shell import run, serving
from wattloom.ports import free_address

TRADED_DAYS, MEASURED_DAYS = 4, 6
KEY_DAYS = 3_600


def town(databases=None, kind="sharing", *, homes=3, tariff=TARIFF):
    """Homes trade from 29 June to 2 July and get June's invoices; one signs in to the portal."""
    data = write_days(Path("data"), days=8 + MEASURED_DAYS, homes=homes, start=JUNE + timedelta(days=20))
    (data / "tariff.yaml").write_text(tariff)
    template = replayed_town.TEMPLATE
    usual = template.template
    urls = "".join(f'{name} = "{url}"\n' for name, url in (databases or {}).items())
    template.template = usual + (urls and f"[databases]\n{urls}")
    made = replayed_town.open_town(
        Path("town"),
        data,
        days=MEASURED_DAYS,
        tariff=str(data / "tariff.yaml"),
        most_homes=homes,
        kind=kind,
        settings={"invoices_on": 2},
    )
    template.template = usual
    customers = CUSTOMERS.replace("  ann:", "  home0002:").replace("  bob:", "  home0001:")
    others = "".join(f"  home{number:04d}: {{name: Home {number}}}\n" for number in range(3, homes + 1))
    Path("town/customers.yaml").write_text(customers + others)
    asyncio.run(replay(replace(made, days=TRADED_DAYS), speed=0, on_duty=lambda *_: None))
    assert len(list(Path("town/invoices/issued").iterdir())) == homes
    with closing(Accounts(made.town.accounts_url)) as accounts:
        code = accounts.invite(Role.HOME, "home0001", now_s=2**40)
    with portal_of(Path("town")) as browser:
        browser.post(f"/welcome/{code}", data=PERSON)


def valley(databases=None):
    """A ledger with a payment, an identity service with a meter, a hold node, a wallet, and a negotiation."""
    at = {name: free_address() for name in ("ledger", "identity", "hold", "backbone")}
    Path("addresses.json").write_text(json.dumps(at))
    own = {name: f"--database {url}" for name, url in (databases or {}).items()}
    run("identity create-organisation ca/north --name north")
    run("identity create-manufacturer ca/acme --name acme")
    roles = {"admin": "consortium-admin", "office": "registrar", "bank": "settlement-agent"}
    for name, role in (roles | {"ann": "home", "ben": "home"}).items():
        run(f"identity issue-client ca/north --name {name} --role {role} --out keys/{name} --days {KEY_DAYS}")
    run("ledger init ledger --chain-id valley --organisation ca/north")
    ledger = f"--ledger {at['ledger']} --ledger-ca ledger/tls/tls-ca.pem"
    gateway = f"--chain-id valley --gateway {at['ledger']} --gateway-ca ledger/tls/tls-ca.pem"
    service = f"--service {at['identity']} --service-ca service/tls/tls-ca.pem"

    def submit(who, function, **argument):
        run(f"submit {function} --as keys/{who} {ledger}", json.dumps(argument))

    with ExitStack() as servers:
        servers.enter_context(serving(f"ledger serve ledger --address {at['ledger']}", "serving"))
        root = base64.b64encode(load_pem(Path("ca/acme/ca.pem"))[0]).decode()
        submit("admin", "governance:add_manufacturer", manufacturer="acme", root_certificate=root)
        for name in ("ann", "ben"):
            submit(name, "accounts:open", party_id=f"north.{name}")
        submit("bank", "accounts:mint", party_id="north.ann", amount_nano=5 * 10**9)
        submit("ann", "accounts:transfer", payee="north.ben", amount_nano=10**9)

        trusts = "--organisation ca/north --manufacturer ca/acme/ca.pem --registrar keys/office"
        run(f"identity init service {trusts} {gateway} {own.get('identity', '')}")
        servers.enter_context(serving(f"identity serve service --address {at['identity']}", "serving"))
        run("identity issue-meter ca/acme --serial one --out meters/one")
        run("meter prepare meters/one --chain-id valley")
        run(f"meter enrol meters/one {service}")
        run("meter reading meters/one --slot-start-s 1800000000 --slot-s 900 --net-wh 900")
        wait_for(lambda: _succeeds(f"meter witness meters/one {ledger} {service}"), "the meter is a witness")

        options = f"--as keys/bank --address {at['hold']} --amount-nano 1000000000 {own.get('hold', '')}"
        run(f"hold init node {gateway} {options}")
        run("hold register node --as keys/admin")
        servers.enter_context(serving("hold serve node", "holding money"))
        run("hold open-term node --as keys/admin")
        run(f"purse init wallet {gateway} --as keys/ann")
        order = "purse order wallet --amount-nano 1000000000 --count 2 --wait-s 120"
        wait_for(lambda: _succeeds(order), "the purses are filled")

        run(f"negotiate init backbone --server north={at['backbone']}")
        servers.enter_context(serving("negotiate serve backbone north", "serves at"))
        asyncio.run(make_offer("talks/ann", "talks/ben", price_nano_per_wh=200_000))


def _succeeds(line):
    try:
        run(line)
    except AssertionError:
        return False
    return True


def network():
    """Four validators with a payment and snapshots, and the backup of one."""
    spec = NetworkSpec(
        chain_id="valley",
        organisations=["east", "north", "south", "west"],
        parameters=Parameters(heartbeat_s=1, snapshot_every_blocks=10),
        accounts=[
            GenesisAccount(party_id="north.ann", free_nano=5 * 10**9),
            GenesisAccount(party_id="east.ben"),
        ],
    )
    folder = create_network(with_free_ports(spec), Path("net"))
    run(f"identity issue-client net/organisations/north --name ann --role home --out ann --days {KEY_DAYS}")
    node = folder.node("west-1")
    try:
        run("network up net --ready-within 300")
        ledger = f"--ledger {node.settings().gateway_address} --ledger-ca net/tls/tls-ca.pem"
        run(f"submit accounts:transfer --as ann {ledger}", '{"payee": "east.ben", "amount_nano": 1000000000}')
        wait_for(lambda: (node.snapshots_path / "20").exists(), "a snapshot holds the payment")
    finally:
        run("network down net")
    run("network backup net west-1 --out west-1.backup --with-keys")
    for each in folder.nodes():  # logs and the engine's settings name this machine's folders
        shutil.rmtree(each.run_path)
        each.config_path.write_text("")


def on_postgres(make, postgres, *names):
    """Make a part with its databases on PostgreSQL, and leave their dumps beside it."""
    urls = {name: postgres.new_database() for name in names}
    make(urls)
    Path("urls.json").write_text(json.dumps(urls))
    for name, url in urls.items():
        subprocess.run([_programs() / "pg_dump", "--no-owner", "-f", f"{name}.sql", url], check=True)


def forget_machine(folder):
    """Put another place for this machine's into settings, as if the data had been moved from there."""
    for file in (*folder.rglob("*.yaml"), *folder.rglob("FORMAT")):
        file.write_bytes(file.read_bytes().replace(os.fsencode(folder.resolve()), b"/srv/wattloom"))
