"""A replay's grid operator: a script of limits, programmes, opt-ins, events and calls, each at its time."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from chaincode.accounts.records import Amount, PaymentRef
from chaincode.services.messages import Announce, CallReserve, OpenProgramme, OptIn, SetPromise
from chaincode.transactive.grid_records import ALL, SetGroup, StateLimits, Window
from market.billing.bank.collection import find_payments
from market.grid.operator import open_account, pay_in
from market.service.market import Market, submit_once
from market.simulation.replay.town import Replayed
from market.storage.folder import GRID_OPERATOR
from network.client import Refused
from wattloom.logs import log


class HomeOptIn(NamedTuple):
    """A home, by its name, opts in to a programme."""

    home: str
    programme_id: str
    power_w: int


class ScriptedPromise(NamedTuple):
    """A home, by its name, promises without an agent."""

    home: str
    request: SetPromise


class ScriptStep(NamedTuple):
    """An action at the end of the first slot that ends at or after `at_s`, before agents plan."""

    at_s: int
    action: OpenProgramme | Announce | CallReserve | HomeOptIn | ScriptedPromise | SetGroup | StateLimits


@dataclass
class GridScript:
    """The grid operator's deposit, and a timed list of its and the homes' actions.

    A replay that goes on after a stop repeats the steps of its last slot, which changes nothing if each call
    names its start.

    Attributes
    ----------
    refused : the steps that the ledger has refused, each with the reason
    """

    funds_nano: int
    steps: Sequence[ScriptStep]
    refused: list[tuple[ScriptStep, str]] = field(default_factory=list)

    def attach(self, market: Market, *, done_s: int) -> None:
        """Have a market run the steps after `done_s` at their times."""
        waiting = sorted((each for each in self.steps if each.at_s > done_s), key=lambda each: each.at_s)

        async def act(at_s: int) -> None:
            while waiting and waiting[0].at_s <= at_s:
                try:
                    await self._do(market, waiting[0])
                except Refused as refusal:
                    log.warning("a step of the grid's script is refused", at_s=at_s, reason=str(refusal))
                    self.refused.append((waiting[0], str(refusal)))
                del waiting[0]

        market.before_planning = act

    async def _do(self, market: Market, step: ScriptStep) -> None:
        grid = market.utility.acting_as(market.town.grid_operator())
        action = step.action
        match action:
            case OpenProgramme():
                party_id = market.town.party(GRID_OPERATOR)
                funds = Amount(party_id=party_id, amount_nano=self.funds_nano, reference="replay")
                bank = market.member("bank")
                if not await find_payments(bank, [PaymentRef(party_id=party_id, reference=funds.reference)]):
                    await open_account(grid, party_id)
                    await pay_in(bank, funds)
                await submit_once(grid, "services:open_programme", action)
            case Announce():
                await submit_once(grid, "services:announce", action)
            case CallReserve():
                await submit_once(grid, "services:call", action)
            case SetGroup():
                await grid.submit("transactive:set_group", action)
            case StateLimits():
                await grid.submit("transactive:state_limits", action)
            case HomeOptIn():
                request = OptIn(programme_id=action.programme_id, power_w=action.power_w)
                await market.member(action.home).submit("services:opt_in", request)
            case ScriptedPromise():
                await market.member(action.home).submit("services:promise", action.request)


def standing_limit(
    replayed: Replayed, *, import_kw: float | None, export_kw: float | None
) -> GridScript | None:
    """Return a script that limits all homes' power on all traded days; None if no limit is given."""
    if import_kw is None and export_kw is None:
        return None
    settings = replayed.town.settings
    import_w, export_w = (None if kw is None else round(1_000 * kw) for kw in (import_kw, export_kw))
    start_s = settings.slots_of(replayed.first).start
    window = Window(start_s=start_s, end_s=replayed.end_s, import_w=import_w, export_w=export_w)
    stated = StateLimits(organisation=settings.organisation, group=ALL, windows=[window])
    return GridScript(funds_nano=0, steps=[ScriptStep(replayed.start_s, stated)])
