"""Check that hosted homes are really steered, whatever may keep them from it."""

from bisect import bisect_right
from collections.abc import Sequence
from typing import Final
from weakref import WeakKeyDictionary, WeakSet

from market.agents.agent import Agent
from market.service.health.moment import some_of
from market.translation import later
from wattloom.health import Check, CheckDefinition, Part, State
from wattloom.messages import Message, Text, join_messages

LOST_S: Final = 60
"""A fault counts once it has lasted this long, s."""

FIRST_VALUES_S: Final = 45
"""The further time that a newly linked home has for its first readings and its first plan, s."""

TOGETHER_S: Final = 300
"""Homes that are lost within this time probably share a cause, s. Other losses are each family's own."""

STEERED_HOMES: Final = CheckDefinition(
    Part.MARKET,
    "steered_homes",
    "Homes whose devices the market steers: the devices are in their normal mode. Bills go on.",
    "See that the MQTT broker runs and passes the homes' messages on. The log has each home's fault.",
)


class SteeringWatch:
    """Judges the effect of each tick.

    Attributes
    ----------
    steered : the number of homes whose devices got set points in the last tick
    has_worked : the agents whose devices are known to have answered; a link that never has is no outage
    """

    def __init__(self) -> None:
        self.steered = 0
        self.has_worked = WeakSet[Agent]()
        self._seen = WeakSet[Agent]()
        self._lost_since_s = WeakKeyDictionary[Agent, int]()
        self._unplanned_since_s = WeakKeyDictionary[Agent, int]()
        self._link_down_since_s: int | None = None

    def judge(self, linked: Sequence[Agent], link_fault: Text, now_s: int) -> Check:
        """Return the check after a tick. `link_fault` says why the homes' shared connection is down."""
        steered = [agent for agent in linked if agent.set_points is not None]
        self.steered = len(steered)
        self.has_worked.update(steered)
        idle = [agent for agent in linked if _should_be_steered(agent, now_s) and agent.set_points is None]
        lost = [agent for agent in idle if agent in self.has_worked]
        self._lost_since_s = self._since(self._lost_since_s, lost, now_s)
        self._unplanned_since_s = self._since(self._unplanned_since_s, list(filter(_lacks_plan, idle)), now_s)
        self._seen = WeakSet(linked)
        if not link_fault:
            self._link_down_since_s = None
        elif self._link_down_since_s is None:
            self._link_down_since_s = now_s
        return self._verdict(link_fault, now_s - LOST_S, linked=len(linked))

    def _since(
        self, before: WeakKeyDictionary[Agent, int], agents: Sequence[Agent], now_s: int
    ) -> WeakKeyDictionary[Agent, int]:
        """Return since when each of these agents has a fault, given the agents that had it before."""
        found = WeakKeyDictionary[Agent, int]()
        for agent in agents:
            found[agent] = before.get(agent, now_s if agent in self._seen else now_s + FIRST_VALUES_S)
        return found

    def _verdict(self, link_fault: Text, latest_s: int, *, linked: int) -> Check:
        if self._link_down_since_s is not None and self._link_down_since_s <= latest_s:
            state = State.FAILING if linked else State.WARNING
            return STEERED_HOMES.found(
                state, Message("no home can be steered: %(reason)s", reason=link_fault)
            )
        if unplanned := [agent for agent, since_s in self._unplanned_since_s.items() if since_s <= latest_s]:
            return STEERED_HOMES.failing(
                Message(
                    "devices answer, but are not steered for lack of a plan: %(homes)s",
                    homes=_names(unplanned),
                ),
                remedy=later("See the checks of planning and of the workers, and the service's log."),
            )
        lost = _lost_together({agent: at_s for agent, at_s in self._lost_since_s.items() if at_s <= latest_s})
        if len(lost) > 1 and 10 * len(lost) > self.steered:
            state = State.FAILING if len(lost) >= self.steered else State.WARNING
            cause = next((fault.message or fault.sentence for fault in lost[0].faults), "")
            finding = Message("homes are no longer steered: %(homes)s", homes=_names(lost))
            return STEERED_HOMES.found(state, join_messages([finding, cause]))
        return STEERED_HOMES.ok(
            Message("%(count)s of %(linked)s linked homes are steered", count=self.steered, linked=linked)
        )


def _should_be_steered(agent: Agent, now_s: int) -> bool:
    is_by_family = agent.override is not None and agent.override.holds(now_s)
    return agent.household.is_flexible and not is_by_family


def _lacks_plan(agent: Agent) -> bool:
    """Tell whether a home waits for the service. If its own model has no plan, another check names it."""
    has_own_fault = agent.plan is not None and any(fault.kind == "plan" for fault in agent.plan.faults)
    return agent.telemetry is not None and agent.targets is None and not has_own_fault


def _lost_together(since_s: dict[Agent, int]) -> list[Agent]:
    """Return the largest group of agents that were lost within `TOGETHER_S`."""
    agents = sorted(since_s, key=since_s.__getitem__)
    times_s = sorted(since_s.values())
    groups = [range(first, bisect_right(times_s, at_s + TOGETHER_S)) for first, at_s in enumerate(times_s)]
    return [agents[index] for index in max(groups, key=len, default=range(0))]


def _names(agents: Sequence[Agent]) -> Message:
    return some_of(sorted(agent.household.home for agent in agents))
