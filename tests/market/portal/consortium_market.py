"""The two utilities of `market demo --engine cometbft`, with their portals; the test lets time pass."""

import asyncio
import threading
from contextlib import AsyncExitStack, ExitStack, closing, contextmanager
from dataclasses import dataclass, replace

from market.commands.market import example
from market.commands.market.portal import portal_beside
from market.simulation.replay.network import running_network
from market.simulation.replay.practice.customers import UTILITY
from market.simulation.replay.simulated_meters import admit_manufacturers
from market.simulation.replay.utilities import (
    NETWORK,
    Together,
    open_utilities,
    replaying_together,
    serving_hold_nodes,
)
from market.storage.folder import SETTINGS, Town
from market.users.user_accounts import Accounts, Role
from tests.market.portal.conftest import PASSWORD, patient_portal
from tests.network.waiting import TIMEOUT_S, wait_for
from wattloom.ports import free_address

HOME = "home0001"


@dataclass
class Consortium:
    """`wait` runs a coroutine on the markets' event loop; `urls` has each utility's portal."""

    together: Together
    wait: object
    urls: dict[str, str]
    network: object


def prepared(made):
    """Return a town without batteries, whose meters thus count the data, and that invoices on the 2nd."""
    settings = made.town.path / SETTINGS
    text = settings.read_text().replace('# market = "north"', 'market = "north"')
    settings.write_text(text.replace("invoices_on = 5", "invoices_on = 2"))
    with closing(made.town.records()) as records:
        homes = [each.home for each in records.households()]
        for home in homes:
            records.change_household(home, battery=None)
    customers = "".join(
        f"\n  {home}: {{name: Family {number}, address: [Mill Lane {number}, 1010 Smalltown]}}"
        for number, home in enumerate(homes, start=1)
    )
    (made.town.path / "customers.yaml").write_text(UTILITY.replace(" {}", customers))
    with closing(Accounts(made.town.accounts_url)) as accounts:
        for name, role, home in (("family", Role.HOME, HOME), ("staff", Role.STAFF, "")):
            accounts.accept(accounts.invite(role, home, now_s=0), name, PASSWORD, now_s=0)
    return replace(made, town=Town(made.town.path))


@contextmanager
def running_consortium(path, data, tariffs, coordination):
    """Start four validators and all that two utilities of two homes each run, on the day before the first."""
    settings = {"coordination": coordination}
    made = open_utilities(path, data, days=1, most_homes=4, speed=1, tariffs=tariffs, settings=settings)
    towns, network = example.connect(list(map(prepared, made))), path / NETWORK
    loop, services = asyncio.new_event_loop(), AsyncExitStack()
    thread = threading.Thread(target=loop.run_forever)  # Playwright has an event loop of its own in this one

    def wait(work):
        return asyncio.run_coroutine_threadsafe(work, loop).result(4 * TIMEOUT_S)

    with ExitStack() as stack:
        stack.enter_context(patient_portal())
        stack.enter_context(running_network(network, print, ready_s=TIMEOUT_S))
        admit_manufacturers(network, towns[0].town)
        thread.start()
        stack.callback(loop.close)
        stack.callback(thread.join)
        stack.callback(loop.call_soon_threadsafe, loop.stop)
        stack.callback(lambda: wait(services.aclose()))
        together = wait(services.enter_async_context(replaying_together(towns, network)))
        urls = {}
        wait(services.enter_async_context(serving_hold_nodes(together, network)))
        for each, simulation in zip(towns, together.simulations, strict=True):
            address = free_address()
            server = stack.enter_context(
                portal_beside(each.town, address, ledger=lambda s=simulation: s.endpoint)
            )
            wait_for(lambda server=server: server.started, "the portal listens")
            urls[each.town.settings.organisation] = f"http://localhost:{address.rpartition(':')[2]}"
        yield Consortium(together, wait, urls, network)
