"""Large calls of plug-ins cannot fill the mempool, nor use up the room of other members."""

import pytest

from network.gateway import Limits
from network.gateway.errors import Busy
from network.gateway.submissions import Submissions
from network.gateway.trials import TrialQueue

from ..notes import Note


async def test_large_calls_are_limited_by_their_bytes_while_they_are_pending(engine, community):
    engine.holds = True
    engine.is_plugin_call = lambda tx: tx.function.startswith("notes:")
    submissions = Submissions(engine, Limits(), TrialQueue(engine))

    def call(member, size_bytes=240_000):
        return submissions.submit(
            community.sign(member, "notes:write", Note(name="n", text="x" * size_bytes)).raw
        )

    for member in ("anna", "ben", "carl"):
        for _ in range(9):  # the ninth passes 2 MiB
            call(member)
        with pytest.raises(Busy, match="large calls"):
            call(member)
    for _ in range(8):  # the last one passes 8 MiB
        call("dora")
    with pytest.raises(Busy, match="large calls"):
        call("emil")
    call("anna", size_bytes=100)
    payment = {"payee": community.party("ben"), "amount_nano": 1}
    submissions.submit(community.sign("anna", "accounts:transfer", payment).raw)
    assert len(engine.held) == 37

    submissions._release(engine.held[0].tx_id)
    call("anna")
    assert len(engine.held) == 38
