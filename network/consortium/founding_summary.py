"""A plain-language summary of a network's founding terms, for the organisations that confirm them."""

from collections.abc import Iterator
from datetime import UTC, datetime
from decimal import Decimal

from chaincode.genesis import ISSUING_LIMIT_NANO
from chaincode.governance.records import Admission
from chaincode.governance.seats import majority
from network.consortium.assembly import Founding
from network.consortium.parts import Founder, Terms, digest
from network.consortium.spec import NetworkSpec
from network.consortium.topology import tolerated
from wattloom.ports import LOOPBACK


def fingerprint(terms: Terms, founder: Founder) -> str:
    """Return a short hash that helps people find whose part differs; only the genesis hash is proof."""
    return digest(terms, founder)[:8].hex()


def summary(founding: Founding) -> Iterator[str]:
    """Yield lines of text that list the founders and the terms that they agree to."""
    spec, terms = founding.spec, founding.file.terms
    begins = datetime.fromtimestamp(founding.genesis.genesis_time.seconds, UTC)
    yield f"network {spec.chain_id}, dated {begins:%Y-%m-%d %H:%M} UTC, is founded by"
    for name, founder in founding.founders.items():
        yield f"  {name} (part {fingerprint(terms, founder)})"
        for node in spec.nodes():
            if node.organisation == name:
                ports = f"gateway port {node.ports.gateway}, peer port {node.ports.peer}"
                yield f"    {node.kind} {node.name} on {node.host}, {ports}"
    yield "by confirming it you agree that"
    for sentence in (*_power(spec), *_reading(spec), *_rules(spec, terms), *_money(spec)):
        yield f"  - {sentence}"


def warnings(spec: NetworkSpec) -> list[str]:
    """Return warnings about settings that are unsafe in a network that handles real money."""
    total = sum(member.validators for member in spec.members)
    found = spec.warnings() or [
        f"{member.name} has {member.validators} of {total} validators: it can stop the ledger alone"
        for member in spec.members
        if member.validators > tolerated(total)
    ]
    if spec.market_clock is not None:
        start = spec.market_clock.start.isoformat()
        speed = spec.market_clock.speed
        found.append(f"this is a test ledger: its contracts' time begins at {start}, at speed {speed}")
    if any(account.free_nano for account in spec.accounts):
        found.append("accounts have money from the start, which their organisations owe")
    return found


def _power(spec: NetworkSpec) -> Iterator[str]:
    total = sum(member.validators for member in spec.members)
    yield f"a block needs {majority(total)} of {total} validators, so {tolerated(total)} may fail or lie"
    yield (
        f"each validator gives its organisation one vote; {majority(total)} of {total} votes admit or remove "
        "a member, you too, and change the rules"
    )


def _reading(spec: NetworkSpec) -> Iterator[str]:
    if spec.observers is Admission.OPEN:
        yield "EVERYBODY who reaches a node can read and copy every transaction"
    else:
        yield "every member can read every transaction; nobody else can without a vote"
        yield "gateways show a home only its own records and the public ones"
    if spec.rpc_host != LOOPBACK:
        yield f"whoever reaches {spec.rpc_host} can read every transaction there, without a password"
    yield "clients trust the TLS root of each organisation for every gateway"


def _rules(spec: NetworkSpec, terms: Terms) -> Iterator[str]:
    own = [f"the members' own contract {name}, version {version}" for name, version in terms.plugins.items()]
    yield f"the ledger begins under {', and '.join([f'rules {terms.rules_version}', *own])}"
    size_bytes, heartbeat_s = spec.parameters.block_max_bytes, spec.parameters.heartbeat_s
    yield f"a block has up to {size_bytes:,} bytes, and an idle ledger makes one every {heartbeat_s} s"


def _money(spec: NetworkSpec) -> Iterator[str]:
    yield f"each organisation may issue up to {_amount(ISSUING_LIMIT_NANO)} of the currency"
    for account in spec.accounts:
        yield f"{account.party_id} begins with {_amount(account.free_nano)} of the currency"


def _amount(nano: int) -> str:
    return f"{Decimal(nano).scaleb(-9).normalize():,f}"
