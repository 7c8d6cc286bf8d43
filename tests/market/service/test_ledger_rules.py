"""A market whose network lags behind opens no new days until the vote, and finishes those that are open."""

import asyncio
from contextlib import closing
from datetime import date

import pytest

from chaincode.api.versions import NEWEST_RULES
from chaincode.governance.messages import CastVote, Proposal, Propose, Upgrade
from chaincode.governance.records import Software
from chaincode.installed import RULES
from identity.certificates import Authority
from market.backup.taking import back_up
from market.billing.bills.proof import check_proof
from market.office.documents.bill_proofs import prove_bills
from market.read_model.views import Views
from market.service.duties.opening import open_days
from market.service.health.moment import CheckMoment
from market.service.health.work import check_days
from market.service.views import keeping_views, open_views
from market.storage.clock import ReplayClock
from tests.market.backup.towns import HOMES, connected, deliver, endpoint_at, live, town_on_a_network
from tests.market.earlier_rules import opening_days_under_any_rules
from tests.market.service.duties.invoiced_month import DAYS, invoices_of
from tests.market.service.town import OPENS, bill_of, morning_after, start_s
from wattloom.health import State

pytestmark = pytest.mark.long

JULY_5, JULY_6 = date(2024, 7, 5), date(2024, 7, 6)
MISSING_VOTE = "the ledger has rules 7; its members must vote for an upgrade to rules 9 or later"


async def vote_for_newest_rules(market, authority):
    identity = authority.issue_client("admin", role="consortium-admin", not_before_s=start_s(OPENS))
    admin, software = market.utility.acting_as(identity), Software(versions=list(RULES))
    await admin.submit("governance:declare_software", software)
    upgrade = Upgrade(version=NEWEST_RULES, from_height=(await admin.describe()).height + 25)
    proposal = (await admin.submit("governance:propose", Propose(action=upgrade), Proposal)).result
    await admin.submit("governance:vote", CastVote(number=proposal.number, approve=True))
    for _ in range(25):  # each call makes a block
        await admin.submit("governance:declare_software", software)


def check_of_days(market):
    moment = CheckMoment(market.town, int(market.clock.seconds()), False, None, market.records.last_entry())
    with closing(open_views(market.town)) as database:
        checks = check_days(moment, market.records, Views(database), HOMES)
        return next(each for each in checks if each.name == "days")


async def test_open_days_are_billed_corrected_proven_and_invoiced_and_new_ones_wait_for_the_vote(tmp_path):
    clock = ReplayClock(start_s(OPENS) + 3_600)
    with town_on_a_network(tmp_path, clock, HOMES, rules_version=7) as (town, engine):
        await clock.drive(engine)
        with opening_days_under_any_rules():
            async with connected(town, clock):
                pass
        async with connected(town, clock) as market:
            async with keeping_views(market) as keeper:
                await live(market, DAYS)
                await keeper.caught_up()
            first = await bill_of(market, "ann", DAYS[-1])
            deliver(town, DAYS[-1], ann_kwh="1")
            await morning_after(market, date(2024, 6, 5))
            corrected = await bill_of(market, "ann", DAYS[-1])
            assert (first.version, corrected.version) == (1, 2)
            assert corrected.amount_nano > first.amount_nano > 0

            statements = market.records.statements(0, start_s(JULY_5), home="ann")
            proof = await asyncio.to_thread(prove_bills, town, endpoint_at(town, clock), statements)
            assert check_proof(proof, engine.genesis_hash).wrong == []
            _, issued = await invoices_of(market, JULY_5)
            assert len(issued) == 2
            assert back_up(town, tmp_path).file.is_file()

            [note] = map(str, await open_days(market))
            assert MISSING_VOTE in note
            assert await market.period(JULY_6) is None
            check = check_of_days(market)
            assert check.state is State.FAILING
            assert MISSING_VOTE in str(check.sentence)

            await vote_for_newest_rules(market, Authority.load(tmp_path / "ca"))
            assert market.lacks_days  # so the next slot tries again
            assert await open_days(market) == []
            assert await market.period(JULY_6) is not None
            assert MISSING_VOTE not in str(check_of_days(market).sentence)
