"""The base of users who call a ledger, and the options that tell Locust where the ledger is."""

import re
from argparse import ArgumentParser
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any, ClassVar, TypeVar, overload

from locust import events
from locust.env import Environment
from locust.runners import LocalRunner, MasterRunner

from chaincode.api.records import Record
from identity.certificates import Authority
from identity.passphrases import read_passphrase
from loadtest.generator.arrivals import LoadError
from loadtest.generator.measured_user import MeasuredUser
from loadtest.generator.plugin import tally
from loadtest.generator.waiters import init_grpc
from loadtest.generator.workers import abort, exit_with, has_forked, options_with
from loadtest.testbed.community import Community, Member
from loadtest.testbed.staging import check_gateways, read_roots
from network.client import ClientError
from wattloom.errors import WattloomError

T = TypeVar("T")

CALL = "ledger"
"""Locust's request type."""

LOCAL_GATEWAY = "127.0.0.1:7460"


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
    # Locust's page leaves out the options of a group, so it does not offer to change a CA or the chain id.
    ours = parser.add_argument_group("Wattloom's ledger; --host names its gateways, with commas between")
    ours.add_argument(
        "--ledger", help="Folder of the ledger or network, such as valley, or a PEM file of its TLS roots."
    )
    ours.add_argument("--organisation", help="Folder of the CA that certifies new homes, such as ca/north.")
    ours.add_argument(
        "--ca-passphrase-file", help="File with the passphrase of that CA's key, if it has one."
    )
    ours.add_argument("--chain-id", help="Refuse to load a ledger with another chain id.")
    parser.add_argument(
        "--own-calls",
        action="store_true",
        help="Give each home its own connection, and make a gRPC call for each transaction.",
    )
    parser.set_defaults(host=LOCAL_GATEWAY)


def _check_settings(environment: Environment, **_: object) -> None:
    """Make gRPC work with gevent, and check the settings early if they are meant for this machine.

    A worker gets its settings only when a test starts, and a master needs no folder.
    """
    init_grpc()  # here and not on import: Locust forks its workers in between, and gRPC does not survive it
    if has_forked(environment) or isinstance(environment.runner, LocalRunner):
        try:
            ca_pem, _authority = _read_folders(environment)
            if environment.web_ui is None:  # the page asks for the host
                _find_gateways(environment, ca_pem)
        except WattloomError as error:
            exit_with(environment, str(error))


def _prepare(environment: Environment, **_: object) -> None:
    """Register a new test community on the ledger for the users of this process."""
    if isinstance(environment.runner, MasterRunner):
        return
    if hasattr(LedgerUser, "community"):  # of the test before, on Locust's page
        LedgerUser.community.close()
    own_calls = getattr(environment.parsed_options, "own_calls", False)
    try:
        ca_pem, authority = _read_folders(environment)
        addresses = _find_gateways(environment, ca_pem)
        LedgerUser.community = Community(
            addresses, ca_pem=ca_pem, authority=authority, own_calls=own_calls, tally=tally
        )
    except ClientError as error:
        abort(environment, f"the ledger at {environment.host} takes no new community: {error}")
    except WattloomError as error:
        abort(environment, str(error))


def _read_folders(environment: Environment) -> tuple[bytes, Authority]:
    """Return the gateways' TLS roots and the users' CA; raise `WattloomError` if one is unusable."""
    ledger = options_with(environment, "ledger").ledger
    options = options_with(environment, "organisation")
    if not ledger or not options.organisation:
        raise LoadError("name the ledger's folder with --ledger and a CA's with --organisation")
    passphrase_file = Path(options.ca_passphrase_file) if options.ca_passphrase_file else None
    ca_pem = read_roots(Path(ledger))
    return ca_pem, Authority.load(Path(options.organisation), password=read_passphrase(passphrase_file))


def _find_gateways(environment: Environment, ca_pem: bytes) -> list[str]:
    """Return the addresses in `--host`; raise `LoadError` unless they are gateways of the right ledger."""
    hosts = re.sub(r"https?://", "", str(environment.host))  # Locust's page suggests a URL
    addresses = [address.strip(" /") for address in hosts.split(",")]
    if not all(addresses):
        raise LoadError(f"--host {environment.host}: name each gateway as host:port, such as {LOCAL_GATEWAY}")
    chain_id = options_with(environment, "chain_id").chain_id
    check_gateways(addresses, ca_pem, chain_id=chain_id, option="--host")
    return addresses


events.init_command_line_parser.add_listener(_add_options)
events.init.add_listener(_check_settings)
events.test_start.add_listener(_prepare)
