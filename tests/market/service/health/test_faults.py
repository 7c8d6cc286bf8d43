"""Nine faults in running towns: each shows in status, console and alerts, and goes by itself with its cause.

Six need days to pass, so their town has its own ledger and libfaketime moves its clock. Three need
validators, whose clocks nothing moves, so their town runs on a test network where a slot takes seconds.
"""

import asyncio
import time
from contextlib import ExitStack, closing, contextmanager
from datetime import UTC, datetime, timedelta

import pytest
from aiosmtpd.controller import Controller

from identity.tls import TlsAuthority, renew_tls
from market.households.household import Household
from market.read_model.views import Views
from market.service.views import open_views
from market.storage.folder import Town
from market.storage.membership import membership
from market.storage.settings import TEMPLATE
from market.users.subscriptions import Subscription, Topic
from market.users.user_accounts import Accounts, Role
from network.consortium import processes
from network.consortium.checks import with_free_ports
from network.consortium.create import create_network
from network.consortium.spec import ClockSpec, NetworkSpec, Parameters
from tests.identity.postgres import running_postgres
from tests.market.commands.market.support import FakeClock, date_back
from tests.market.portal.mail_server import Inbox, _all_hung_up
from tests.market.service.health.watched import small_disk, watching
from tests.market.service.town import FIRST, HOMES, OPENS, ZONE, start_s, write_readings
from tests.market.simulation.replay.days import TARIFF
from wattloom.ports import free_address, free_ports

pytestmark = pytest.mark.long

DAY, HOUR_S = timedelta(days=1), 3_600
DAY_NANO = (19 * 20 + 5 * 35) * 10**7 // 2
"""Half a kWh in each hour: 19 hours at 20 cents, and 5 at 35."""


def make_town(path, more, *, slot_minutes, now_s, place=None):
    text = TEMPLATE.substitute(
        organisation="north",
        chain_id="valley",
        time_zone="+01:00",
        tariff="tariff.yaml",
        slot_minutes=slot_minutes,
        address=free_address(),
        network=None if place is None else place.parameters(),
    )
    text = text.replace('"second-order"', '"none"')
    town = Town.create(path, text + more, now_s=now_s, membership=place)
    (path / "tariff.yaml").write_text(TARIFF)
    town.add_homes(HOMES, now_s=now_s)
    return town


def subscribe(town):
    """Let Ann choose a notice of each bill."""
    with closing(Accounts(town.accounts_url)) as accounts:
        accounts.accept(accounts.invite(Role.HOME, "ann", now_s=0), "ann", "three plain words", now_s=0)
        wish = Subscription(
            account="ann",
            home="ann",
            address="ann@example.org",
            language="en",
            topics=[Topic.BILL],
            since_s=0,
            is_confirmed=False,
        )
        accounts.notices.choose(wish, code="code", now_s=0)
        assert accounts.notices.confirm("ann", "code", now_s=0)


@contextmanager
def mail_server(inbox, port):
    server = Controller(inbox, "127.0.0.1", port, ready_timeout=120)
    server.start()
    try:
        yield
    finally:
        asyncio.run_coroutine_threadsafe(_all_hung_up(), server.loop).result()
        server.stop()


def all_ok(states):
    return dict.fromkeys(states, "ok")


def test_disk_tariff_readings_mail_and_databases(tmp_path):
    clock, inbox, [mail_port] = FakeClock(tmp_path / "clock"), Inbox(), free_ports(1)
    opens_s = start_s(OPENS) + 23 * HOUR_S + 60

    def set_clock(day, hour, minute=1):
        clock.set(datetime(day.year, day.month, day.day, hour, minute, tzinfo=ZONE))

    def reach(day, hour):
        at_s = start_s(day) + hour * HOUR_S
        watched.until(lambda: at_s in watched.slots_done(), f"the service has reached {day}, {hour}:00")

    def hand_in(day, *meters):
        write_readings(town.inbox / "next.part", day, meters=meters).rename(
            town.inbox / f"{day}{meters[0]}.csv"
        )

    set_clock(OPENS, 23)
    with running_postgres() as postgres, small_disk(tmp_path / "disk") as disk:
        settings = f"""
            [databases]
            records = "{postgres.new_database()}"
            views = "{postgres.new_database()}"
            [mail]
            host = "127.0.0.1"
            port = {mail_port}
            security = "none"
            sender = "energy@example.org"
        """
        town = make_town(tmp_path / "town", settings, slot_minutes=60, now_s=opens_s)
        date_back(town.ledger().tls_path, start_s(OPENS))
        (town.path / "invoices").symlink_to(disk)
        subscribe(town)
        with ExitStack() as stack:
            with mail_server(inbox, mail_port):
                watched = stack.enter_context(watching(town, clock))
                watched.shows(all_ok(["market.service", "market.disk", "market.tariff", "portal.notices"]))

                # The disk is nearly full, and the tariff ends.
                (disk / "ballast").write_bytes(bytes(4_100_000))
                (town.path / "tariff.yaml").write_text(f"{TARIFF}valid_until: {OPENS + 20 * DAY}\n")
                found = watched.shows(faults := {"market.disk": "failing", "market.tariff": "warning"})
                assert f"closes after {OPENS + 20 * DAY}" in found["market.tariff"]["sentence"]
                (disk / "ballast").unlink()
                (town.path / "tariff.yaml").write_text(TARIFF)
                watched.shows(all_ok(faults))

            # Bob's readings are missing, and the mail server is away when Ann's bill is made.
            set_clock(FIRST, 13)
            reach(FIRST, 13)
            hand_in(FIRST, "AT1")  # not earlier, or its hours after 13:00 would be left out
            set_clock(FIRST + DAY, 9)
            reach(FIRST + DAY, 9)
            missing = {"market.readings": "warning", "market.bills": "warning"}
            found = watched.shows(missing | {"portal.notices": "warning"})
            assert found["market.readings"]["sentence"] == f"no readings of AT2 on {FIRST}"
            assert found["market.bills"]["since_s"] == start_s(FIRST + DAY) + 8 * HOUR_S
            assert watched.status()[1]["journal"][0]["outcome"] == "incomplete"
            with mail_server(inbox, mail_port):
                set_clock(FIRST + DAY, 9, 15)
                watched.shows(all_ok(["portal.notices"]))
                assert [each["To"] for each in inbox] == ["ann@example.org"]

            # The read model's database is away while the late readings and the next day are billed.
            hand_in(FIRST, "AT2")
            hand_in(FIRST + DAY, "AT1", "AT2")
            with postgres.closed(town.views_url):
                set_clock(FIRST + 2 * DAY, 9)
                reach(FIRST + 2 * DAY, 9)
                watched.shows(faults := {"market.views": "failing", "market.read_model": "failing"})
            watched.shows(all_ok(faults | missing))

            # The whole server is away while slots and bills are due.
            hand_in(FIRST + 2 * DAY, "AT1", "AT2")
            with postgres.away():
                set_clock(FIRST + 3 * DAY, 8)
                watched.shows(faults := {"market.records": "failing", "market.agenda": "failing"})
                assert watched.page("/homes")[0] == 503
            set_clock(FIRST + 3 * DAY, 9)
            reach(FIRST + 3 * DAY, 9)
            watched.shows(all_ok([*faults, *missing, "market.read_model", "market.duties"]))

            assert watched.slots_done() == list(
                range(start_s(FIRST), start_s(FIRST + 3 * DAY) + 10 * HOUR_S, HOUR_S)
            )
            with closing(open_views(town)) as database:

                def billed():
                    bills = (Views(database).bills(town.party(each.home), 0, 2**40) for each in HOMES)
                    return [bill.amount_nano for own in bills for bill in own]

                watched.until(lambda: len(billed()) == 6, "the read model has all bills")
                assert billed() == [DAY_NANO] * 6
            assert "task fails" in watched.log("serve")


@pytest.mark.usefixtures("engine_program")
def test_certificate_clock_validator_and_ledger(tmp_path):
    clock = FakeClock(tmp_path / "clock")
    clock.set(datetime.now(UTC))
    spec = NetworkSpec(
        chain_id="valley",
        organisations=["north", "east", "south", "west"],
        parameters=Parameters(heartbeat_s=1),
        market_clock=ClockSpec(start=datetime(2025, 6, 2, 13, tzinfo=ZONE), speed=120),
    )
    network = create_network(with_free_ports(spec), tmp_path / "valley")
    place, nodes = membership(network.path, "north"), network.nodes()
    town = make_town(tmp_path / "town", "", slot_minutes=15, now_s=int(time.time()), place=place)
    west = next(each for each in nodes if each.name.startswith("west"))

    def issue_certificate(days):
        renew_tls(
            west.tls_path,
            TlsAuthority.load(network.tls_path),
            not_before_s=int(time.time()) - HOUR_S,
            days=days,
        )

    try:
        processes.start(nodes)
        with watching(town, clock) as watched:
            issue_certificate(days=3)
            watched.shows({"ledger.certificates": "failing", "market.clock": "ok", "market.proofs": "ok"})
            issue_certificate(days=365)
            assert "archive node" not in watched.log("serve")

            clock.set(datetime.now(UTC) - timedelta(minutes=1))
            found = watched.shows({"market.clock": "failing", "ledger.certificates": "ok"})
            assert "behind the ledger's" in found["market.clock"]["sentence"]
            clock.set(datetime.now(UTC))

            processes.stop([west])
            found = watched.shows(
                {"ledger.validators": "warning", "ledger.gateways": "warning", "market.clock": "ok"}
            )
            sentence = f"3 of 4 sign; one more failure stops the ledger; missing: {west.name}"
            assert found["ledger.validators"]["sentence"] == sentence

            processes.stop(nodes)
            town.add_homes(
                [Household(home="cem", meter="AT3")], now_s=int(time.time())
            )  # work for the ledger
            watched.shows({"ledger.gateways": "failing"})
            processes.start(nodes)
            back_s = network.market_clock().market_s(int(time.time()))
            watched.until(
                lambda: max(watched.slots_done(), default=0) > back_s - 900, "the service has caught up"
            )
            watched.shows(
                all_ok(
                    [
                        "ledger.gateways",
                        "ledger.blocks",
                        "ledger.validators",
                        "market.agenda",
                        "market.duties",
                    ]
                )
            )

            with closing(open_views(town)) as database:
                watched.until(lambda: Views(database).home("north.cem"), "the new home is on the ledger")
            done = watched.until(lambda: watched.slots_done(), "no duty waits")
            assert done == list(range(done[0], done[-1] + 1, 900))
    finally:
        processes.stop(nodes)
