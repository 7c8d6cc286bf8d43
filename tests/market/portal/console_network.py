"""A new town on four real validators, with its portal."""

import time
from contextlib import ExitStack, closing, contextmanager

from market.portal.context import Portal
from market.read_model.views import Views
from market.service.views import open_views
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from market.users.user_accounts import Accounts
from network.consortium import processes
from network.consortium.checks import with_free_ports
from network.consortium.create import create_network
from network.consortium.spec import parse_spec
from tests.market.portal.conftest import patient_portal
from tests.releases.shell import run


@contextmanager
def portal_of(town, now_s=time.time):
    with ExitStack() as stack, patient_portal():
        opened = (town.records(), open_views(town), Accounts(town.accounts_url))
        records, views, accounts = (stack.enter_context(closing(each)) for each in opened)
        yield Portal(town, records, Views(views), accounts, now_s, lambda: endpoint_of(town))


@contextmanager
def town_on_network(folder):
    """Yield a network, with one open proposal, and the portal of a town without homes."""
    spec = parse_spec("{organisations: [north, east, south, west], parameters: {heartbeat_s: 1}}")
    network = create_network(with_free_ports(spec), folder / "net")
    (folder / "limit.json").write_text(
        '{"type": "set_issuing_limit", "organisation": "east", "limit_nano": 9000000000000}'
    )
    try:
        processes.start(network.nodes())
        run(f"market init {folder}/town --network {folder}/net --organisation north")
        run(f"network propose {folder}/net {folder}/limit.json --as east")
        with portal_of(Town(folder / "town")) as portal:
            yield network, portal
    finally:
        processes.stop(network.nodes())
