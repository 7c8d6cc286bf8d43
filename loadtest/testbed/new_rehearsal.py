"""Makes the folder of a rehearsal: a new ledger for load tests, and a market with generated homes."""

import secrets
import time
from collections.abc import Collection, Sequence
from contextlib import closing
from datetime import UTC, date, datetime
from itertools import cycle
from pathlib import Path
from random import Random
from typing import Final

from flask import Flask
from flask.sessions import SecureCookieSessionInterface
from msgspec.structs import astuple, replace
from sqlalchemy import delete, insert
from werkzeug.security import generate_password_hash

from identity import files
from identity.certificates import BACKDATE_S, Authority
from identity.digests import LOAD_TEST_MARK
from identity.tls import TLS_DAYS, TlsAuthority, renew_tls
from loadtest.generator.arrivals import LoadError
from loadtest.generator.traffic import SLOT_S
from loadtest.testbed.installation import Installation
from loadtest.testbed.rehearsal import Login, Plan, Rehearsal, ServerPorts
from loadtest.testbed.staging import read_roots
from loadtest.testbed.town import copy_tariff, edit_settings, generate_houses
from market.billing.customers import Customer
from market.households.consent import WITH_BALANCE
from market.households.household import Household
from market.office.customers.lookup import CUSTOMERS
from market.office.invoice_runs.single_documents import DocumentService
from market.portal.app import SECRET_BYTES
from market.portal.people.passwords import device_cookie
from market.storage.folder import Town
from market.storage.membership import Membership
from market.storage.settings import TEMPLATE
from market.users.database import MIGRATIONS, accounts
from market.users.user_accounts import Accounts
from network.consortium.checks import with_free_ports
from network.consortium.create import create_network, new_folder
from network.consortium.spec import PORTS_PER_NODE, NetworkSpec, check_host, spec_of
from network.solo.start import create_ledger
from wattloom import DAY_S
from wattloom.databases import Database
from wattloom.ports import LOOPBACK, free_ports, is_loopback

CLERK: Final = "clerk"
INVOICES: Final = 10
"""Number of homes that get an invoice. Drawing a PDF is slow, and all downloads cost the portal the same."""

UTILITY: Final = """\
utility:
  name: Rehearsal
  address: [1 Test Street, 1000 Testville]
  iban: AT611904300234573201  # the example of ISO 13616
"""


def make_rehearsal(
    real: Installation, path: Path, *, hosts: Sequence[str] = (LOOPBACK,), base_port: int | None = None
) -> Plan:
    """Make a rehearsal's folder, whole or not at all.

    The first of `hosts` runs the market. The others, or else that one too, run the organisations' nodes.
    Without `base_port`, the servers get ports that are free on this machine. May raise `WattloomError`.
    """
    for host in hosts:
        check_host("--host", host)
    if len(hosts) > 1 and any(map(is_loopback, hosts)):
        raise LoadError("--host: name each machine as the others reach it, and none by a loopback address")
    if len(hosts) - 1 > len(real.validators):
        raise LoadError(
            f"--host: give at most {len(real.validators) + 1}, which is one for the market, and one for each "
            "organisation with validators"
        )
    count = len(ServerPorts.__struct_fields__)
    ports = ServerPorts(*(range(base_port, base_port + count) if base_port else free_ports(count)))
    chain_id = f"{LOAD_TEST_MARK}-{real.organisation}"
    spec = _network_spec(real, chain_id, hosts[1:] or hosts, base_port) if real.validators else None
    if spec:
        gateways = [f"{node.host}:{node.ports.gateway}" for node in spec.nodes()]
    else:
        gateways = [f"{hosts[0]}:{ports.solo_gateway}"]
    _refuse_real_addresses(
        real, [*gateways, *(f"{host}:{port}" for host in hosts for port in astuple(ports))]
    )
    with new_folder(path.absolute()) as draft:
        rehearsal = Rehearsal(draft)
        if spec:
            network = create_network(spec, rehearsal.ledger_path, rules_version=real.rules_version)
            authority = Authority.load(network.organisation_path(real.organisation))
        else:
            authority = _make_solo_ledger(real, rehearsal.ledger_path, chain_id, hosts[0])
        place = Membership(authority, chain_id, gateways, read_roots(rehearsal.ledger_path))
        town = _make_market(real, rehearsal, place)
        password = secrets.token_urlsafe()
        *homes, clerk = _make_logins(town, password)
        agents = sorted(each.name for each in homes if not each.is_hosted)
        plan = Plan(
            chain_id=chain_id,
            validators=len(gateways),
            hosts=list(dict.fromkeys(hosts)),
            ports=ports,
            gateways=gateways,
            agents=agents,
            token=secrets.token_urlsafe(),
            password=password,
            homes=homes,
            clerk=clerk,
        )
        rehearsal.save_plan(plan)
    return plan


def _network_spec(
    real: Installation, chain_id: str, hosts: Sequence[str], base_port: int | None
) -> NetworkSpec:
    validators = {real.organisation: 0, **real.validators}  # a utility need not have a seat
    seated = [name for name, count in validators.items() if count]
    host_of = dict(zip(seated, cycle(hosts)))
    members = [
        {"name": name, "validators": count, "host": host_of.get(name, hosts[0])}
        for name, count in validators.items()
    ]
    tree = {"chain_id": chain_id, "organisations": members}
    if base_port is None:
        return with_free_ports(spec_of(tree))
    return spec_of({**tree, "base_port": base_port + PORTS_PER_NODE})


def _refuse_real_addresses(real: Installation, addresses: Sequence[str]) -> None:
    if taken := sorted(set(addresses).intersection(real.gateways)):
        raise LoadError(f"--base-port: {taken[0]} is a gateway of the real ledger; choose other ports")


def _make_solo_ledger(real: Installation, path: Path, chain_id: str, host: str) -> Authority:
    since_s = int(time.time()) - BACKDATE_S
    authority = Authority.create("Rehearsal CA", organisation=real.organisation, not_before_s=since_s)
    ledger = create_ledger(
        path, chain_id=chain_id, organisations=[authority], rules_version=real.rules_version
    )
    tls = TlsAuthority.load(ledger.tls_path)
    renew_tls(ledger.tls_path, tls, hosts=[host], not_before_s=since_s, days=TLS_DAYS)
    return authority


def _make_market(real: Installation, rehearsal: Rehearsal, place: Membership) -> Town:
    """Make the market with its homes and customers. Its settings name no mail server, broker or database."""
    now_s = int(time.time())
    today = _today()
    settings = TEMPLATE.substitute(
        organisation=real.organisation,
        chain_id=place.chain_id,
        time_zone="UTC",
        tariff="tariff.yaml",
        slot_minutes=SLOT_S // 60,
        address=place.gateways[0],
        network=place.parameters(),
        language=real.language,
    )
    settings = edit_settings(settings, trading=real.trading)
    town = Town.create(rehearsal.market_path, settings, now_s=now_s, membership=place)
    copy_tariff(real.tariff, town.path / town.settings.tariff, today, "UTC")
    (town.path / CUSTOMERS).write_text(UTILITY)
    # In a peer-to-peer market, only the homes whose agents may order take part in the session.
    may_order = town.settings.trading.kind == "peer-to-peer"
    houses = generate_houses(real.traffic.homes)
    households = [replace(each.household, agent_orders=may_order) for each in houses]
    customers = {each.home: Customer(name=f"Test customer {each.home}") for each in households}
    town.add_homes(households, now_s=now_s, customers=customers)
    with town.records() as records:
        records.put_households(_moved_home(town, each) for each in households[: real.traffic.agents])
    return town


def _today() -> date:
    return datetime.now(UTC).date()


def _moved_home(town: Town, home: Household) -> Household:
    """Return the utility's record of a home that runs its own agent and joins the live balance."""
    key = town.agent(home.home).key.public_key.spki.hex()
    return replace(home, own_agent=key, battery=None, consents=WITH_BALANCE)


def _make_logins(town: Town, password: str) -> list[Login]:
    """Give each home an account, and some an invoice. Return the homes in random order, and then a clerk."""
    with town.records() as records:
        households = records.households()
        Random(0).shuffle(households)
        desk = DocumentService(town, records, _today())
        invoices = {
            each.home: desk.charge(each.home, "Load test", 100, write=True)[0].number
            for each in households[:INVOICES]
        }
    secret = secrets.token_bytes(SECRET_BYTES)
    files.write_new(town.keys / "portal.key", secret, mode=files.PRIVATE)
    hosted = {each.home for each in households if each.is_hosted}
    names = [*(each.home for each in households), CLERK]
    with closing(Accounts.of(town)) as stored:
        sessions = sign_in_all(town, names, password_hash=generate_password_hash(password), staff={CLERK})
        digest = stored.credentials_digest(
            CLERK
        )  # all have one password, as thousands of hashes take minutes
    return [
        Login(
            name=name,
            session=session,
            device=device_cookie(secret, name, digest),
            is_hosted=name in hosted,
            invoice=invoices.get(name, 0),
        )
        for name, session in zip(names, sessions, strict=True)
    ]


def sign_in_all(
    town: Town, names: Sequence[str], *, password_hash: str = "", staff: Collection[str] = ()
) -> list[str]:
    """Replace a test town's accounts by one for each name, and return their session cookies."""
    rows = [
        {
            "name": name,
            "home": "" if name in staff else name,
            "role": "staff" if name in staff else "home",
            "password": password_hash,
            "sessions": 0,
        }
        for name in names
    ]
    with closing(Database(town.accounts_url, migrations=MIGRATIONS)) as kept, kept.writing() as connection:
        connection.execute(delete(accounts))
        connection.execute(insert(accounts), rows)
    app = Flask(__name__)
    app.secret_key = (town.keys / "portal.key").read_bytes()
    signer = SecureCookieSessionInterface().get_signing_serializer(app)
    assert signer is not None
    session = {"_permanent": True, "id": "load", "number": 0, "day": int(time.time()) // DAY_S}
    return [signer.dumps({**session, "account": name}) for name in names]
