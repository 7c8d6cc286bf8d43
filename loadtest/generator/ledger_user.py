"""The base of users who call a ledger, and the options that tell Locust where the ledger is."""

import sys
from argparse import ArgumentParser
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any, ClassVar, TypeVar, overload

from locust import events
from locust.env import Environment
from locust.runners import MasterRunner

from chaincode.api.records import Record
from identity.certificates import Authority
from identity.credentials import load_pem, to_pem
from identity.errors import KeyFileError
from loadtest.generator.measured_user import MeasuredUser
from loadtest.generator.waiters import init_grpc
from loadtest.testbed.community import Community, Member
from network.client import ClientError, connect

T = TypeVar("T")

CALL = "ledger"
"""Locust's request type."""

ANSWER_S = 10.0
"""How long the first answer of a gateway may take."""


class LedgerUser(MeasuredUser):
    """A new member of the ledger, usually a home with money; subclasses add tasks.

    A task writes `with self.submit(function, arguments, type) as result:` and checks the result in the block.
    """

    abstract = True
    community: ClassVar[Community]
    member: Member
    """Signs this user's calls."""

    def prepare(self) -> None:
        """Register a new home on the ledger."""
        self.member = self.community.add_home()

    @overload
    def submit(self, function: str, arguments: Record) -> AbstractContextManager[None]: ...
    @overload
    def submit(self, function: str, arguments: Record, result_type: type[T]) -> AbstractContextManager[T]: ...
    def submit(
        self, function: str, arguments: Record, result_type: type[Any] | None = None
    ) -> AbstractContextManager[Any]:
        """Sign and send a transaction, and measure the latency until it is committed."""
        client = self.member.client
        if result_type is None:
            return self.measure(CALL, function, lambda: client.submit(function, arguments).result)
        return self.measure(CALL, function, lambda: client.submit(function, arguments, result_type).result)

    def evaluate(self, function: str, arguments: Record, result_type: type[T]) -> AbstractContextManager[T]:
        """Sign and send a query, and measure its latency."""
        client = self.member.client
        return self.measure(CALL, function, lambda: client.evaluate(function, arguments, result_type))


def _add_options(parser: ArgumentParser) -> None:
    ours = parser.add_argument_group("Wattloom's ledger; --host names its gateways, with commas between")
    ours.add_argument("--ledger", help="Folder of the ledger or network with tls/tls-ca.pem, such as valley.")
    ours.add_argument("--organisation", help="Folder of the CA that certifies new homes, such as ca/north.")
    ours.add_argument(
        "--own-calls",
        action="store_true",
        help="Give each home its own connection, and make a gRPC call for each transaction.",
    )
    parser.set_defaults(host="127.0.0.1:7460")


def _check_settings(environment: Environment, **_: object) -> None:
    """Make gRPC work with gevent, and exit with a message if a folder or a gateway is unusable."""
    init_grpc()  # here and not on import: Locust forks its workers in between, and gRPC does not survive it
    ca_pem, _authority = _read_folders(environment)
    for address in str(environment.host).split(","):
        try:
            connect([address], ca_certificate=ca_pem, patience_s=ANSWER_S).close()
        except ClientError as error:
            sys.exit(f"loadtest: no gateway answers at {address}, start it or set --host: {error}")


def _prepare(environment: Environment, **_: object) -> None:
    """Register a new test community on the ledger for the users of this process."""
    if isinstance(environment.runner, MasterRunner):
        return
    if hasattr(LedgerUser, "community"):  # of the test before, on Locust's page
        LedgerUser.community.close()
    ca_pem, authority = _read_folders(environment)
    addresses = str(environment.host).split(",")
    own_calls = getattr(environment.parsed_options, "own_calls", False)
    try:
        LedgerUser.community = Community(addresses, ca_pem=ca_pem, authority=authority, own_calls=own_calls)
    except ClientError as error:
        sys.exit(f"loadtest: the ledger at {environment.host} takes no new community: {error}")


def _read_folders(environment: Environment) -> tuple[bytes, Authority]:
    """Return the gateways' TLS root certificate, and the CA of the users' organisation."""
    options = environment.parsed_options
    if options is None or options.ledger is None or options.organisation is None:
        sys.exit("loadtest: name the ledger's folder with --ledger and a CA's with --organisation")
    try:
        ca_pem = to_pem(load_pem(Path(options.ledger, "tls", "tls-ca.pem")))
        return ca_pem, Authority.load(Path(options.organisation))
    except KeyFileError as error:
        sys.exit(f"loadtest: {error}")


events.init_command_line_parser.add_listener(_add_options)
events.init.add_listener(_check_settings)
events.test_start.add_listener(_prepare)
