"""The page of negotiated trades against the code: its numbers are real ones."""

from market.negotiation.inboxes import DEFAULT_LIMITS
from market.negotiation.mailbox import REGISTERED_S
from tests.docs.pages import ROOT

TEXT = (ROOT / "docs/reference/homes/private-trades.md").read_text("utf-8")


def test_stated_limits_are_the_real_ones():
    limits = DEFAULT_LIMITS
    assert f"for {REGISTERED_S // 60} minutes at a time" in TEXT
    assert f"{limits.messages} for each key, for {limits.keep_s // 60} minutes" in TEXT
    assert f"Each key accepts {limits.messages_per_second:g} messages a second" in TEXT
    assert f"can register {limits.keys_per_address:,} keys with a server that holds {limits.keys:,}" in TEXT
