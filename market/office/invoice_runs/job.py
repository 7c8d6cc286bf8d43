"""A run or a preview that a page has started: it takes minutes, so a thread does it.

Its state is a file and a lock, which all processes of a portal see. If the process ends first, the lock goes
with it, and the job counts as interrupted.
"""

import asyncio
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import IO, Final

import msgspec
from msgspec.structs import replace

from identity import files
from market.billing.invoicing.numbering import InvoicesBusy, last_number
from market.endpoint import Endpoint
from market.office.invoice_runs.plan import Progress
from market.office.invoice_runs.report import Run
from market.office.invoice_runs.run import clerks_run
from market.town.folder import Town
from market.town.records import Records
from network.client import ClientError
from wattloom.errors import WattloomError
from wattloom.logs import log

SAVE_EVERY_S: Final = 0.5

TRIES, TRY_AGAIN_S = 10, 0.02
"""A page that only asks whether a job runs has the lock for an instant."""


class Job(msgspec.Struct, frozen=True, kw_only=True):
    """The latest job.

    Fields
    ------
    is_drawing, done, of : whether it writes invoices or still checks months, and how far it is with that
    is_interrupted : whether its process has ended before it
    problem, lacks_ledger : why it has failed, and whether that was for want of the ledger's answer
    preview, after_number : what a preview has found, and the last invoice at that time
    """

    is_preview: bool
    is_running: bool = True
    is_drawing: bool = False
    done: int = 0
    of: int = 0
    is_interrupted: bool = False
    problem: str = ""
    lacks_ledger: bool = False
    preview: Run | None = None
    after_number: int = 0


def start_job(town: Town, records: Records, ledger: Endpoint, *, is_preview: bool) -> threading.Thread:
    """Start a job; raise `InvoicesBusy` while another runs."""
    job = Job(is_preview=is_preview, after_number=last_number(town.invoices))
    lock = _take_lock(town, TRIES)
    if lock is None:
        raise InvoicesBusy

    def work() -> None:
        with lock:
            _save(
                town,
                _do(
                    town,
                    job,
                    lambda told: asyncio.run(
                        clerks_run(town, records, ledger, is_preview=is_preview, progress=told)
                    ),
                ),
            )

    try:
        _save(town, job)
        thread = threading.Thread(target=work, name="invoices", daemon=True)
        thread.start()
    except BaseException:
        lock.close()
        raise
    return thread


def latest_job(town: Town) -> Job | None:
    """Return how the latest job stands, if there was one."""
    job = _read(town)
    if job is not None and job.is_running and (lock := _take_lock(town, 1)) is not None:
        with lock:
            job = _read(town)  # it may have ended just now
        return replace(job, is_running=False, is_interrupted=True) if job and job.is_running else job
    return job


def _do(town: Town, job: Job, run: Callable[[Progress], Run]) -> Job:
    """Do the work, and return the job as it has ended."""
    saved_s = 0.0

    def progress(is_drawing: bool, done: int, of: int) -> None:
        nonlocal saved_s
        if not is_drawing or time.monotonic() > saved_s + SAVE_EVERY_S:
            _save(town, replace(job, is_drawing=is_drawing, done=done, of=of))
            saved_s = time.monotonic()

    ended = replace(job, is_running=False)
    try:
        found = run(progress)
    except (WattloomError, OSError) as error:
        return replace(ended, problem=str(error), lacks_ledger=isinstance(error, ClientError))
    except Exception as error:  # the page must not wait for ever
        log.exception("a run of invoices fails")
        return replace(ended, problem=f"{type(error).__name__}; see the portal's log")
    return replace(ended, preview=found if job.is_preview else None)


def _file(town: Town) -> Path:
    return town.path / "run" / "invoices.json"


def _read(town: Town) -> Job | None:
    try:
        return msgspec.json.decode(_file(town).read_bytes(), type=Job)
    except (FileNotFoundError, msgspec.DecodeError):  # it holds nothing that a new job would not find
        return None


def _save(town: Town, job: Job) -> None:
    files.replace(_file(town), msgspec.json.encode(job), mode=files.PRIVATE)


def _take_lock(town: Town, tries: int) -> IO[str] | None:
    files.make_folder(_file(town).parent)
    for tried in range(tries):
        time.sleep(TRY_AGAIN_S if tried else 0)
        try:
            return files.lock(_file(town).with_suffix(".lock"))
        except BlockingIOError:
            continue
    return None
