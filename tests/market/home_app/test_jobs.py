"""How soon a job that has failed is done again."""

from types import SimpleNamespace

import pytest

from market.holds.errors import NodeSilent
from market.home_app.jobs import Jobs
from market.home_app.run import SESSION_S
from market.transactive.terms import MASKED_ROUND_S
from network.client import CommitUnknown


class Enough(Exception):
    pass


async def pauses_s(*, waits):
    """Return the pauses after seven submissions without an answer."""
    found = []

    async def sleep(seconds):
        found.append(seconds)
        if len(found) == 7:
            raise Enough

    async def unanswered():
        raise CommitUnknown("no answer", tx_id="ab", raw=b"", valid_until_s=0)

    with pytest.raises(Enough):
        await Jobs(SimpleNamespace(sleep=sleep)).repeat("job", unanswered, SESSION_S, waits=waits)
    return found


async def test_a_job_that_fails_pauses_ever_longer_up_to_its_own_pause():
    assert await pauses_s(waits=False) == [10, 20, 40, 80, 160, 300, 300]


async def test_an_agent_is_back_within_a_round_of_its_session_however_often_it_has_failed():
    assert max(await pauses_s(waits=True)) < MASKED_ROUND_S


async def test_the_words_of_a_hold_nodes_library_are_not_shown_to_the_family():
    async def trade():
        raise NodeSilent("hold node a:7480: failed to connect to all addresses; [Errno 111]")

    jobs = Jobs(SimpleNamespace())
    assert not await jobs.attempt("private trades", trade)
    shown = "a hold node does not answer, so private trades wait; the agent keeps trying"
    assert str(jobs.faults["private trades"]) == shown
