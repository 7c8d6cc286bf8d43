"""Start the appliances that are due, at most once for each press of "ready by".

The agent stores that it is starting a run before it sends the command. If it finds that stage later, it
cannot know whether the command arrived, so it tells the family and sends nothing.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.ports import AlreadyOn, DeviceError, Starting
from market.households.appliances import ApplianceRun, RunStage
from wattloom.logs import log


def read_runs(agents: Sequence[Agent], at_s: int) -> list[Agent]:
    """Bring the agents' runs up to date from their store, and return the agents that have any."""
    concerned = [each for each in agents if each.household.appliances or each.runs]
    if concerned:
        stored = concerned[0].store.appliance_runs([each.household.home for each in concerned])
        for agent in concerned:
            runs = stored.get(agent.household.home, ())
            agent.runs = tuple(each.as_of(at_s) for each in runs if each.is_recent(at_s))
    return [each for each in concerned if each.runs]


def change_run(agent: Agent, old: ApplianceRun, new: ApplianceRun) -> bool:
    """Store a run's new state. Return False if the family has changed or cancelled the run meanwhile."""
    is_stored = new == old or agent.store.swap_appliance_run(agent.household.home, old, new)
    agent.runs = tuple(new if each == old else each for each in agent.runs if is_stored or each != old)
    return is_stored


def start_due(agents: Sequence[Agent], at_s: int, *, next_s: int | None = None) -> None:
    """Start each run whose planned time has come, or that would be late at the next call.

    This needs neither a plan nor telemetry. `next_s` is the time of the next call, if that is not a tick.
    """
    for agent in agents:
        with agent.busy:
            for run in agent.runs:
                if run.stage is RunStage.STARTING:
                    _report_unknown(agent, run, "the agent stopped while it sent the start")
                elif run.awaits_start(at_s) and (
                    run.expected_start_s <= at_s or run.latest_start_s < (next_s or at_s + agent.hold_s)
                ):
                    _start(agent, run, at_s)


def _start(agent: Agent, run: ApplianceRun, at_s: int) -> None:
    devices: object = agent.devices
    try:
        if not isinstance(devices, Starting):
            raise DeviceError("the agent has no link to your devices")
        devices.check_start(run.appliance)
    except AlreadyOn:
        change_run(agent, run, replace(run, stage=RunStage.ALREADY_ON, start_s=at_s, problem=""))
        return
    except DeviceError as error:  # nothing was sent, so the next tick may try again
        change_run(agent, run, replace(run, problem=str(error)))
        return
    starting = replace(run, stage=RunStage.STARTING, start_s=at_s, problem="")
    if not change_run(agent, run, starting):
        return
    try:
        devices.start(run.appliance)
    except DeviceError as error:
        _report_unknown(agent, starting, str(error))
    else:
        change_run(agent, starting, replace(starting, stage=RunStage.STARTED))
        log.info(f"the {run.appliance.kind.label} is started", home=agent.household.home)


def _report_unknown(agent: Agent, run: ApplianceRun, cause: str) -> None:
    log.warning("an appliance may not have started", home=agent.household.home, reason=cause)
    change_run(agent, run, replace(run, stage=RunStage.UNKNOWN, problem=cause))
