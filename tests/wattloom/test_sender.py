import asyncio
from contextlib import closing

import pytest

from wattloom.rpc.calls import AnswerUnread, Sender


async def write(is_read):
    if not is_read:
        await asyncio.Event().wait()


@pytest.mark.parametrize("idle_s", [0.0, 0.01, 0.05])
async def test_an_unread_message_is_given_up_however_long_ago_the_last_was_read(idle_s):
    with closing(Sender(write, stall_s=0.02)) as sender:
        await sender.send(True)
        await asyncio.sleep(idle_s)
        with pytest.raises(AnswerUnread):
            await sender.send(False)
    assert not asyncio.current_task().cancelling()


async def test_a_cancelled_call_is_not_taken_for_a_slow_reader():
    with closing(Sender(write, stall_s=600)) as sender, pytest.raises(TimeoutError):
        await asyncio.wait_for(sender.send(False), 0.01)
