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
from wattloom.messages import Message, message_of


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
    """Check each waiting run. Start it if its planned time has come, or if it would be late at the next call.

    This needs neither a plan nor telemetry. `next_s` is the time of the next call, if that is not a tick.
    """
    for agent in agents:
        with agent.busy:
            _start_runs(agent, at_s, next_s)


def _start_runs(agent: Agent, at_s: int, next_s: int | None) -> None:
    has_started = False
    for run in sorted(agent.runs, key=lambda run: run.latest_start_s):
        if run.stage is RunStage.STARTING:
            _report_unknown(agent, run, Message("the agent stopped while it sent the start"))
        elif run.awaits_start(at_s):
            is_urgent = run.latest_start_s < (next_s or at_s + agent.hold_s)
            # After an outage, several planned starts are overdue. The next plan separates their heaters.
            awaits_plan = has_started and next_s is None
            is_due = is_urgent or (run.expected_start_s <= at_s and not awaits_plan)
            devices = _checked_link(agent, run, at_s, is_due=is_due)
            if devices is not None and is_due:
                _start(agent, devices, run, at_s)
                has_started = True
            elif devices is not None:
                change_run(agent, run, run.with_problem(""))


def _checked_link(agent: Agent, run: ApplianceRun, at_s: int, *, is_due: bool) -> Starting | None:
    """Return the link if it can start a run now. Otherwise store the reason with the run."""
    devices: object = agent.devices
    taken_over = replace(run.with_problem(""), stage=RunStage.ALREADY_ON, start_s=at_s)
    try:
        if not isinstance(devices, Starting):
            raise DeviceError("the agent has no link to your devices")
        last_start_s = devices.check_start(run.appliance)
    except AlreadyOn as error:
        # The family may still turn off a switch that was on at the press. One that goes on later has started.
        problem = Message("%(reason)s; turn it off", reason=error)
        was_on_at_press = run.start_s is None or run.problem == str(problem)
        change_run(agent, run, run.with_problem(problem) if was_on_at_press and not is_due else taken_over)
        return None
    except DeviceError as error:  # nothing was sent, so the next tick may try again
        change_run(agent, run, run.with_problem(message_of(error)))
        return None
    if last_start_s is not None and last_start_s > run.pressed_s:
        change_run(agent, run, replace(taken_over, start_s=last_start_s))
        return None
    return devices


def _start(agent: Agent, devices: Starting, run: ApplianceRun, at_s: int) -> None:
    starting = replace(run.with_problem(""), stage=RunStage.STARTING, start_s=at_s)
    if not change_run(agent, run, starting):
        return
    try:
        devices.start(run.appliance)
    except DeviceError as error:
        _report_unknown(agent, starting, message_of(error))
    else:
        change_run(agent, starting, replace(starting, stage=RunStage.STARTED))
        log.info("the %s is started", run.appliance.kind.label, home=agent.household.home)


def _report_unknown(agent: Agent, run: ApplianceRun, cause: Message) -> None:
    log.warning("an appliance may not have started", home=agent.household.home, reason=str(cause))
    change_run(agent, run, replace(run.with_problem(cause), stage=RunStage.UNKNOWN))
