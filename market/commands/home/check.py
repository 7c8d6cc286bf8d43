"""`wattloom home check` at a terminal: consent, progress and result."""

import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import typer

from market.devices.check import CONSENT
from market.devices.check_report import CheckReport
from market.devices.links import device_label
from market.home_app.checking import REPORT_FILE, check_home
from market.home_app.folder import HomeFolder
from wattloom.terminal import fail, show_progress, tell

COLOURS: Final = {"passed": "green", "failed": "red", "skipped": "yellow"}


def run_check(home: HomeFolder, *, has_consent: bool, as_json: bool) -> bool:
    """Ask for consent, run the check, print its steps, and return whether every device has passed."""
    if not has_consent:
        tell(CONSENT)
        if not sys.stdin.isatty():
            fail("the check steers your devices; add --yes to consent")
        if not typer.confirm("Start the check?", err=True):
            fail("nothing was steered", exit_code=1)
    with _stop_signal() as stop, show_progress() as line:

        def show(report: CheckReport) -> None:
            if report.doing is not None:
                line.begin(f"{report.doing[1]} {device_label(report.doing[0])}")

        report = check_home(home, tell=show, stop=stop)
    if as_json:
        typer.echo(report.shareable(), nl=False)
        return report.has_passed
    for step in report.steps:
        typer.secho(f"{step.verdict:8}", nl=False, fg=COLOURS[step.verdict])
        typer.echo(str(step))
    for device, traits in report.traits.items():
        verdict = "has passed" if device in report.passed else "has not passed"
        waits = "; it is steered only after a passed check" * bool(
            traits.profile and device not in report.passed
        )
        typer.echo(f"{device_label(device)} {verdict}{waits}")
    if not report.traits:
        typer.echo("all devices are only read, so there is nothing to check")
    typer.echo(f"{home.path / REPORT_FILE}: the report, without private data; attach it to a bug report")
    return report.has_passed


@contextmanager
def _stop_signal() -> Iterator[threading.Event]:
    """Turn signals into an event, so that none cuts a write or the release short."""
    stop = threading.Event()
    numbers = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    before = [signal.signal(each, lambda *_: stop.set()) for each in numbers]
    try:
        yield stop
    finally:
        for number, handler in zip(numbers, before, strict=True):
            signal.signal(number, handler)
