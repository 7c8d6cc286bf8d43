"""A town of release 861bf0a goes on under the new rules on four validators, by the real `market serve`."""

import json
from contextlib import closing
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from chaincode.api import Page
from chaincode.api.versions import NEWEST_RULES
from chaincode.metering.prices import prices_of
from chaincode.metering.records import HomeBill, PageOfPeriod, PageOfPeriods, Period
from identity.certificates import Authority
from market.storage.agenda import DONE, WAITS, Duty
from market.storage.folder import SETTINGS, Town
from market.storage.membership import membership
from market.storage.settings_template import GATEWAY_CA
from network.consortium.checks import with_free_ports
from network.consortium.from_solo import network_from_solo, read_solo
from network.consortium.layout import NetworkFolder
from network.consortium.spec import ClockSpec, NetworkSpec, Parameters
from network.ledger_options import LedgerOptions
from tests.market.simulation.replay.days import JUNE, write_days
from tests.market.storage.editing import on_network
from tests.network.clock import move_clock
from tests.network.waiting import wait_for
from tests.releases.shell import ask, attempt, run, serving, unpack

MEMBERS = ["town", "east", "south", "west"]
TRADED = datetime(2024, 7, 3, tzinfo=JUNE.tzinfo)
"""The release has held this day's session, and has opened days until 9 July."""

PLANNED = TRADED + timedelta(days=7)
"""The first day that is opened under the new rules."""

START = PLANNED - timedelta(hours=12)
BILLED = PLANNED + timedelta(days=1, hours=8)
"""The times of that day's session and of its bills. The clock runs in real time, and the test moves it."""

SERVE = ("market serve town", "runs; its ledger is at")


def move_to_network():
    """Make the town's state the genesis of four validators, and let the town use them."""
    town = Town(Path("town"))
    spec = NetworkSpec(
        chain_id=town.settings.chain_id,
        organisations=[*MEMBERS],
        parameters=Parameters(heartbeat_s=1),
        market_clock=ClockSpec(start=START, speed=1),
    )
    solo, authority = read_solo(town.ledger()), Authority.load(town.keys / "ca")
    network_from_solo(solo, Path("net"), spec=with_free_ports(spec), authorities=[authority])
    place, settings = membership(Path("net"), "town"), town.path / SETTINGS
    settings.write_text(on_network(settings.read_text(), place))
    (town.path / GATEWAY_CA).write_bytes(place.gateway_ca)
    for file in town.path.glob("views.db*"):
        file.unlink()


def deliver_readings(days):
    """Put a meter file with the days from `TRADED` on into the inbox."""
    folder = write_days(Path("measured"), days=days, start=TRADED)
    (folder / "homes.csv").rename(f"town/readings/{days}-days.csv")


def vote_for_newest_rules(client):
    run(f"network readiness net --rules {NEWEST_RULES} --declare")
    upgrade = {"type": "upgrade", "version": NEWEST_RULES, "from_height": client.describe().height + 60}
    Path("upgrade.json").write_text(json.dumps(upgrade))
    number = run("network propose net upgrade.json --as town").split()[1]
    for member in MEMBERS[:3]:
        run(f"network vote net {number} --as {member}")
    wait_for(lambda: client.describe().rules_version == NEWEST_RULES, "they are in force", patience_s=300)


def bills_of(client, start_s):
    asked = PageOfPeriod(organisation="town", slot_start_s=start_s)
    return client.evaluate("metering:list_bills", asked, Page[HomeBill]).items


def period_of(client, start_s):
    periods = client.evaluate("metering:list_periods", PageOfPeriods(organisation="town"), Page[Period]).items
    return next(each for each in periods if each.slot_start_s == start_s)


def serve_until(duty, subject_s):
    """Run the service until its journal says that it has done a duty about a day."""

    def find_entry():
        entry = records.last_of(duty)
        return entry if entry and entry.subject_s == subject_s and entry.outcome != WAITS else None

    with closing(Town(Path("town")).records()) as records, serving(*SERVE):
        entry = wait_for(find_entry, f"the duty {duty.name}", patience_s=600)
    assert entry.outcome == DONE, entry.note


def check_offline(period):
    """Return what the proof of the second home's bills shows."""
    Path("proof.json").unlink(missing_ok=True)
    run(f"market proof town --home home0002 --period {period} --to proof.json")
    return ask("bill check proof.json --genesis net/genesis.json")


@pytest.mark.usefixtures("engine_program")
def test_a_stored_town_votes_for_the_new_rules_and_bills_by_the_meter_on_four_validators(
    tmp_path, monkeypatch
):
    monkeypatch.chdir(unpack("861bf0a/stored.tar.xz", tmp_path, "town") / "town")
    deliver_readings(days=6)
    move_to_network()
    planned_s = int(PLANNED.timestamp())
    try:
        run("network up net --ready-within 300")
        with LedgerOptions(town=Path("town"), member="auditor").client() as client:
            assert client.describe().rules_version == 1
            vote_for_newest_rules(client)
            serve_until(Duty.SESSION, planned_s)
            move_clock(Path("net"), int(BILLED.timestamp()))
            deliver_readings(days=8)
            serve_until(Duty.BILL, planned_s)
            period = period_of(client, planned_s)
            bills, [old, *_] = (
                bills_of(client, period.slot_start_s),
                bills_of(client, int(TRADED.timestamp())),
            )
        new, traded, june = (check_offline(each) for each in (PLANNED.date(), TRADED.date(), "2024-06"))
    finally:
        run("network down net")

    assert period.by_meter is True
    assert period.plan_nano_per_wh
    assert len(bills) == 3
    assert period.has_community_price is True
    assert old.sums == 1
    with closing(Town(Path("town")).records()) as records:
        statements = records.statements(period.slot_start_s, period.end_s)
    for statement, bill in zip(statements, bills, strict=True):
        slots = zip(statement.metered_wh, prices_of(period), strict=True)
        tariff_nano = sum(wh * (price.shortfall if wh > 0 else price.surplus) for wh, price in slots)
        assert bill.amount_nano < tariff_nano
        assert not bill.traded_days
    assert (new["total_nano"], new["wrong"], new["unproven"]) == (bills[1].amount_nano, [], [])
    assert (traded["wrong"], len(traded["unproven"])) == ([], 1)
    assert june["invoice_cents"] == june["invoice"]["total_cents"]
    assert json.loads(attempt("market status town --json").stdout)["genesis_hash"] == new["genesis_hash"]
    assert new["genesis_hash"] != NetworkFolder.open(Path("net")).genesis().hash.hex(), (
        "it has homes' records"
    )
    assert ask("ledger verify net/nodes/town-1")["transactions"]
