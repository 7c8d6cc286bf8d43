"""What a session's joint plan has changed, for all its homes together and for the family of a demo."""

import msgspec

from chaincode.transactive.grid_records import PlannedAlone
from chaincode.transactive.masked_records import MaskedRound
from chaincode.transactive.messages import SessionId
from market.portal.context import the_portal
from market.portal.tour.page import shown_account
from market.read_model.blocks import Reader
from market.read_model.records import SessionRecord


class StreetPlan(msgspec.Struct, frozen=True, kw_only=True):
    """The sum of all homes' plans.

    Fields
    ------
    flow_w : import less export in each slot
    drawn_wh, fed_in_wh : what the homes together take from the grid, and what they give to it
    """

    flow_w: list[int]
    drawn_wh: int
    fed_in_wh: int

    @classmethod
    def of(cls, flow_wh: list[int], slot_s: int) -> "StreetPlan":
        """Return the plan that has a flow in each slot."""
        return cls(
            flow_w=[wh * 3_600 // slot_s for wh in flow_wh],
            drawn_wh=sum(wh for wh in flow_wh if wh > 0),
            fed_in_wh=-sum(wh for wh in flow_wh if wh < 0),
        )


class StreetChange(msgspec.Struct, frozen=True, kw_only=True):
    """What the homes would do if each planned alone, and what they have planned together."""

    alone: StreetPlan
    together: StreetPlan


class HomeChange(msgspec.Struct, frozen=True, kw_only=True):
    """The trades in the plan of a demo's family, which has none when it plans alone.

    Fields
    ------
    account : the name with which the family signs in
    sold_wh, bought_wh : what it plans to give to neighbours, and to get from them
    """

    account: str
    sold_wh: int
    bought_wh: int


def street_change(reader: Reader, record: SessionRecord) -> StreetChange | None:
    """Compare the sums of an ended session that is still in the ledger's state.

    Return None if the homes have not sent their plans alone, or if some have dropped out since.
    """
    if record.ended is None:
        return None
    name = record.session_id
    events = reader.events(
        record.opened.height, record.ended.height, contract="transactive", name="planned_alone"
    )
    sums = (event.read(PlannedAlone) for event in events)
    alone = next((each for each in sums if each.session_id == name), None)
    if alone is None:
        return None
    last = reader.client.evaluate("transactive:read_round", SessionId(session_id=name), MaskedRound)
    if last.congestion is None or last.progress.participants != alone.homes:
        return None
    return StreetChange(
        alone=StreetPlan.of(list(alone.flow_wh), record.slot_s),
        together=StreetPlan.of(list(last.congestion.flow_wh), record.slot_s),
    )


def home_change(record: SessionRecord) -> HomeChange | None:
    """Return the trades of a demo's family. The utility has only hosted homes' plans, and no masked one."""
    portal = the_portal()
    account = shown_account()
    if account is None or not portal.town.is_simulated:
        return None
    trades_wh = portal.records.day_plans(record.slot_start_s).get(account.home)
    if trades_wh is None:
        return None
    return HomeChange(
        account=account.name,
        sold_wh=-sum(wh for wh in trades_wh if wh < 0),
        bought_wh=sum(wh for wh in trades_wh if wh > 0),
    )
