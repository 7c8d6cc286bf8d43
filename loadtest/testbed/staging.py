"""An existing ledger as the target of a load test, which sees it only through its gateways."""

import secrets
import tempfile
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from chaincode.governance.messages import Validators
from chaincode.governance.records import SeatStatus
from identity.certificates import BACKDATE_S, Authority
from identity.credentials import load_roots
from identity.digests import LOAD_TEST_MARK, is_for_load_tests
from identity.passphrases import read_passphrase
from loadtest.generator.arrivals import LoadError
from loadtest.report.records import ProcessUsage
from network.client import Client, ClientError, Refused
from network.consortium.gateways import gateway_addresses
from network.consortium.layout import NetworkFolder

ANSWER_S = 10.0
"""How long the first answer of a gateway may take."""


@dataclass(frozen=True, kw_only=True)
class Staging:
    """A ledger that runs elsewhere; the attributes mean the same as those of `Servers`."""

    path: Path
    gateways: Sequence[Client]
    locust_options: Sequence[str]

    def read_processes(self) -> list[ProcessUsage]:
        """Return what the servers have used since their start. Gateways do not tell that."""
        return []

    def read_bytes(self) -> tuple[int, int]:
        """Return what one validator has sent to its peers, and what it keeps for good, if that is known."""
        return 0, 0


@dataclass(frozen=True, kw_only=True)
class Target:
    """Where an existing ledger is, and which CA certifies the test's members."""

    chain_id: str
    addresses: Sequence[str]
    roots: Path
    authority: Path
    passphrase_file: Path | None

    def count_validators(self) -> int:
        """Check the gateways and the CA without writing anything, and return the number of validators.

        Raises
        ------
        LoadError : a gateway does not answer or serves another ledger, or the CA is not a member's
        """
        with self.connect() as staging:
            check_gateways(self.addresses, read_roots(self.roots), chain_id=self.chain_id, option="--gateway")
            try:
                validators = read_validators(staging.gateways[0])
            except Refused as refusal:
                raise LoadError(
                    f"--authority {self.authority}: name the CA of a member of {self.chain_id} ({refusal})"
                ) from refusal
        return max(1, validators.total())  # a solo ledger has no seats

    @contextmanager
    def connect(self) -> Iterator[Staging]:
        """Open a client of each gateway, and a scratch folder. Locust is given paths, and never a key."""
        roots = read_roots(self.roots)
        authority = Authority.load(self.authority, password=read_passphrase(self.passphrase_file))
        start_s = int(time.time()) - BACKDATE_S
        auditor = authority.issue_client(f"load-{secrets.token_hex(4)}", role="auditor", not_before_s=start_s)
        options = [
            f"--host={','.join(self.addresses)}",
            f"--chain-id={self.chain_id}",
            f"--ledger={self.roots.absolute()}",
            f"--organisation={self.authority.absolute()}",
        ]
        if self.passphrase_file:
            options.append(f"--ca-passphrase-file={self.passphrase_file.absolute()}")
        with ExitStack() as stack:
            path = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="wattloom-load-")))
            gateways = [
                stack.enter_context(Client([address], ca_certificate=roots, identity=auditor))
                for address in self.addresses
            ]
            yield Staging(path=path, gateways=gateways, locust_options=options)


def target_of(
    *,
    chain_id: str | None,
    network: Path | None,
    gateways: Sequence[str] | None,
    gateway_ca: Path | None,
    authority: Path | None,
    passphrase_file: Path | None,
) -> Target:
    """Return the target that the options name, with defaults from a network's folder; raise `LoadError`."""
    if not chain_id:
        raise LoadError(
            "--chain-id: a load test registers homes and issues money for good, so give the chain id of "
            f"a ledger that was made for it, such as {LOAD_TEST_MARK}-north"
        )
    if network is not None:
        gateways = gateways or gateway_addresses(NetworkFolder.open(network), organisation="")
        keys = list(network.glob("organisations/*/ca.key"))
        if authority is None and len(keys) == 1:
            authority = keys[0].parent
    roots = gateway_ca or network
    if not gateways:
        raise LoadError("--gateway: name a gateway of the ledger as host:port")
    if roots is None:
        raise LoadError("--gateway-ca: name the file of the gateways' TLS roots, such as tls/gateways.pem")
    if authority is None:
        raise LoadError("--authority: name the folder of a member's CA, such as valley/organisations/north")
    return Target(
        chain_id=chain_id,
        addresses=gateways,
        roots=roots,
        authority=authority,
        passphrase_file=passphrase_file,
    )


def read_validators(client: Client) -> Counter[str]:
    """Return the number of active validators of each organisation."""
    seats = client.evaluate("governance:read_validators", None, Validators).seats
    return Counter(seat.organisation for seat in seats if seat.status is SeatStatus.ACTIVE)


def read_roots(path: Path) -> bytes:
    """Return the gateways' TLS roots from a PEM file, or from the folder of a network or solo ledger."""
    if path.is_file() or path.suffix == ".pem":
        return load_roots(path)
    of_all_members = NetworkFolder(path).gateway_roots_path
    return load_roots(of_all_members if of_all_members.exists() else path / "tls" / "tls-ca.pem")


def check_gateways(addresses: Sequence[str], roots: bytes, *, chain_id: str | None, option: str) -> None:
    """Raise `LoadError` unless all gateways answer for one ledger that was made for load tests.

    If `chain_id` is given, the ledger must have it. Each process with users calls this before it writes.
    """
    genesis_hashes = set()
    for address in addresses:
        try:
            with Client([address], ca_certificate=roots, patience_s=ANSWER_S) as client:
                ledger = client.describe()
        except ClientError as error:
            raise LoadError(f"no gateway answers at {address}, start it or set {option}: {error}") from error
        if chain_id and ledger.chain_id != chain_id:
            raise LoadError(
                f"--chain-id {chain_id}: the gateway at {address} serves the ledger {ledger.chain_id}; "
                "check that you have named the staging ledger"
            )
        if not is_for_load_tests(ledger.chain_id):
            raise LoadError(
                f"the ledger {ledger.chain_id} at {address} was not made for load tests, which issue money "
                f"for good; make a new ledger whose chain id begins with {LOAD_TEST_MARK}-"
            )
        genesis_hashes.add(ledger.genesis_hash)
        if len(genesis_hashes) > 1:
            raise LoadError(f"{option}: {addresses[0]} and {address} serve different ledgers; leave one out")
