"""Open days as a market of an earlier release did, to test that such days stay billable."""

from contextlib import contextmanager
from unittest.mock import patch

from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api.versions import fields_after
from market.service.duties import opening


@contextmanager
def opening_days_under_any_rules():
    """Let the markets of this process open days without the fields that their ledger's rules lack."""
    with_allowed_wait = opening.with_allowed_wait

    async def without_later_fields(client, period):
        version = (await client.describe()).rules_version
        later = {name: UNSET for name, _ in fields_after(period, version)}
        if later.pop("community_price", None) is UNSET:
            later["sharing"] = replace(period.sharing, community_price=UNSET)
        return await with_allowed_wait(client, replace(period, **later))

    with (
        patch("market.service.ledger_rules.MIN_RULES", 1),
        patch.object(opening, "with_allowed_wait", without_later_fields),
    ):
        yield
