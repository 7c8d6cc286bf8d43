"""The agent's last step, for `wattloom home status`. This module needs neither the network nor a solver."""

import time
from collections.abc import Sequence
from datetime import date
from typing import Final

import msgspec

from market.agents.month_peak import MonthPeak, month_peak
from market.agents.pairing import SettledDay
from market.agents.ports import SetPoints, Telemetry
from market.agents.wording import as_english
from market.devices.remedies import START_CHECK, in_addon
from market.home_app.alone.saving import DAYS_NOTE, DaySaving
from market.home_app.balance_link import BalanceStatus
from market.home_app.checks.results import CheckReport, load_report
from market.home_app.folder import CODE_FILE, HomeFolder
from market.home_app.store import HAS_LEFT
from market.households.kinds import KINDS
from market.local_time import local_time, time_zone
from market.units import NANO, WH_PER_KWH
from wattloom.messages import Message

SILENT_S: Final = 300
"""An agent counts as hung if its last step is older than this, s."""

MOVED_BACK: Final = (
    "this home has moved back to its utility; to return, run `wattloom home init` with a new code, "
    "or with --alone to go on without a market"
)


class LastStep(msgspec.Struct, frozen=True, kw_only=True):
    """The status file, which a running agent writes after each step.

    Fields
    ------
    at_s, written_s : by the market's clock (0 while that is unknown), and by this machine's
    doing : the set points, in words
    session, standing : the newest session's day and how it has ended, as a word and as a sentence
    release : says if the ledger has newer rules than this release knows; `is_too_old` if that stops a job
    unchecked : devices that have not passed `wattloom home check`
    """

    at_s: int
    written_s: int
    dry_run: bool
    doing: str
    telemetry: Telemetry | None
    set_points: SetPoints | None
    faults: list[str]
    page_url: str
    session: date | None = None
    standing: str = ""
    standing_sentence: str = ""
    balance: BalanceStatus = BalanceStatus.OFF
    release: str = ""
    is_too_old: bool = False
    unchecked: tuple[str, ...] = ()


class DayCost(msgspec.Struct, frozen=True, kw_only=True):
    """A billed day, without VAT and fixed charges; the rebate is taken off `total_nano`."""

    day: date
    total_nano: int
    rebate_nano: int

    @classmethod
    def of(cls, bill: SettledDay) -> "DayCost":
        """Return the total cost and rebate of a billed day."""
        return cls(day=bill.day, total_nano=sum(bill.paid_nano), rebate_nano=sum(bill.rebate_nano))


class HomeStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The status of a home's agent.

    `last_step` is None unless the agent is running. `bills` holds the last seven bills. For a home without a
    market, `portal` is empty, `savings` holds the last seven estimated days, and `holidays` holds the next
    twelve months' holidays that have Sunday's prices. `peak` is None unless the tariff has a peak charge.
    """

    home: str
    portal: str
    time_zone: str
    tariff: str
    currency: str
    is_running: bool
    last_step: LastStep | None
    bills: list[DayCost]
    has_left: bool = False
    savings: list[DaySaving] = []
    holidays: list[date] = []
    peak: MonthPeak | None = None
    checks: CheckReport | None = None

    @property
    def problems(self) -> list[str]:
        """A message for each current problem of the agent."""
        if self.has_left:
            return [MOVED_BACK]
        if not self.is_running:
            return [
                "the agent does not run; start `wattloom home run`",
                *(map(str, self.checks.faults) if self.checks else ()),
            ]
        if self.last_step is None:
            return ["the agent is starting"]
        silent_s = int(time.time()) - self.last_step.written_s
        hangs = [f"the agent has done nothing for {silent_s} seconds; restart it"] * (silent_s > SILENT_S)
        return [*hangs, *self.last_step.faults]


def status_of(folder: HomeFolder) -> HomeStatus:
    """Read an agent's status from its folder."""
    settings = folder.settings()
    is_running = folder.is_running()
    facts = folder.facts_for(settings)
    try:
        step = msgspec.json.decode(folder.status_file.read_bytes(), type=LastStep) if is_running else None
    except (FileNotFoundError, msgspec.DecodeError):
        step = None
    store = folder.store(settings, facts)
    own_tariff = settings.tariff if settings.is_alone else None
    today = facts.calendar.day(int(time.time()))
    now_s = step.at_s if step and step.at_s else int(time.time())
    return HomeStatus(
        home=facts.party_id,
        portal=settings.portal,
        time_zone=facts.time_zone,
        tariff=facts.tariff.name,
        currency=facts.tariff.currency,
        is_running=is_running,
        last_step=step,
        bills=[DayCost.of(each) for each in store.bills()[-7:]],
        has_left=not settings.is_alone and bool(store.note(HAS_LEFT, bool)),
        savings=(store.note(DAYS_NOTE, list[DaySaving]) or [])[-7:] if settings.is_alone else [],
        holidays=own_tariff.holidays_from(today) if own_tariff else [],
        peak=month_peak(store.known, store, facts.calendar, facts.tariff, now_s),
        checks=None if settings.is_alone else as_english(load_report(store, store.bills())),
    )


def in_words(status: HomeStatus, folder: HomeFolder | None = None) -> dict[str, str]:
    """Format an agent's status for `wattloom home status`, as text by label; `folder` locates the code."""
    home = f"{status.home}, at {status.portal}" if status.portal else "without a market"
    lines = {"home": home, "tariff": status.tariff}
    if status.holidays:
        lines["holidays"] = ", ".join(day.isoformat() for day in status.holidays)
    lines["agent"] = "runs" if status.is_running else "does not run"
    if (step := status.last_step) is not None:
        shown = f"{local_time(step.at_s, time_zone(status.time_zone)):%Y-%m-%d %H:%M}"
        how = ", as a dry run" * step.dry_run + ", but is too old for its market" * step.is_too_old
        when = f"last step at {shown}" if step.at_s else "it does not know the market's time yet"
        lines["agent"] = f"runs{how}; {when}"
        if step.release:
            lines["release"] = step.release
        lines["page"], lines["devices"] = step.page_url, step.doing
        if folder is not None and (folder.path / CODE_FILE).exists():
            lines["access code"] = f"in {folder.path / CODE_FILE}"
        if step.telemetry is not None:
            lines["power"] = _power(step.telemetry)
        if step.unchecked:
            lines["check"] = check_advice(step.unchecked)
        if status.portal:
            lines["session"] = f"for {step.session}: {step.standing_sentence}" if step.session else "none yet"
            lines["live balance"] = step.balance.sentence
    if status.portal:
        lines["last bill"] = cost_in_words(status.bills[-1], status.currency) if status.bills else "none yet"
        lines |= status.checks.in_words() if status.checks else {}
    else:
        lines["saving"] = (
            _saving(status.savings[-1], status.currency) if status.savings else "no whole day yet"
        )
    if status.peak is not None:
        lines["month's peak"] = _peak(status.peak, status)
    return lines


def check_advice(devices: Sequence[str]) -> str:
    """Return a message that asks the family to run the device check for these devices."""
    names = ", ".join(device.replace("_", " ") for device in devices)
    advice = in_addon(START_CHECK, otherwise=Message("stop the agent, and run `wattloom home check`"))
    return f"not passed yet ({names}); {advice}"


def cost_in_words(bill: DayCost, currency: str) -> str:
    """Format a day's cost, and its rebate if it has one."""
    total, rebate = (f"{nano / NANO:.2f} {currency}" for nano in (bill.total_nano, bill.rebate_nano))
    return f"{bill.day}: {total}" + (f", after a rebate of {rebate}" if bill.rebate_nano else "")


def _saving(day: DaySaving, currency: str) -> str:
    amount = f"{day.saved_nano / NANO:.2f} {currency}"
    return f"{day.day}: about {amount}, against the inverter's self-consumption mode"


def _peak(peak: MonthPeak, status: HomeStatus) -> str:
    words = "none yet"
    if peak.start_s is not None:
        began = local_time(peak.start_s, time_zone(status.time_zone))
        words = f"{peak.power_w / 1_000:.3f} kW from {began:%Y-%m-%d %H:%M}"
    words += f"; {peak.charge_nano / NANO:.2f} {status.currency} for {peak.billed_w / 1_000:.3f} kW"
    return words + "; some readings are missing" * peak.has_gaps


def _power(seen: Telemetry) -> str:
    powers = {"grid": seen.grid_w, "sun": seen.sun_w, **{each.label: each.power_w(seen) for each in KINDS}}
    flows = [f"{name} {watts / 1_000:.1f} kW" for name, watts in powers.items() if watts is not None]
    stored = [] if seen.stored_wh is None else [f"{seen.stored_wh / WH_PER_KWH:.1f} kWh stored"]
    return ", ".join([*flows, *stored])
