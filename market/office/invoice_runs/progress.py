"""The progress of a run or preview that a clerk has started in the portal.

The process that does the job writes its state to a file and holds a lock, so every portal process sees both.
A job that is marked as running while its lock is free was interrupted.
"""

import time
from pathlib import Path
from typing import IO, Final

import msgspec
from msgspec.structs import replace

from identity import files
from market.office.invoice_runs.report import RunReport
from market.office.invoice_runs.run_plan import Progress
from market.storage.folder import Town
from wattloom.file_locks import lock_file
from wattloom.messages import Message

JOB_FILE: Final = "run/invoices.json"

SAVE_EVERY_S: Final = 0.5

RETRY_S: Final = 0.02
"""Pause between attempts to take the lock, s."""


class Job(msgspec.Struct, frozen=True, kw_only=True):
    """The state of the latest run or preview that was started in the portal.

    Fields
    ------
    is_drawing : True while it writes invoices, False while it checks months
    done, of : the number of these invoices or months that are finished, and their total
    is_interrupted : whether its process ended before the job was finished
    problem, lacks_ledger : why it failed, and whether the cause was a ledger that did not answer
    message : the `problem` for pages
    preview, after_number : the result of a preview, and the number of the last invoice at that time
    is_outdated : whether homes or customers have changed since the preview
    at_year_end : whether it dates the documents 31 December of last year
    """

    is_preview: bool
    is_running: bool = True
    is_drawing: bool = False
    done: int = 0
    of: int = 0
    is_interrupted: bool = False
    problem: str = ""
    lacks_ledger: bool = False
    preview: RunReport | None = None
    after_number: int = 0
    is_outdated: bool = False
    at_year_end: bool = False
    message: Message | msgspec.UnsetType = msgspec.UNSET


def latest_job(town: Town) -> Job | None:
    """Return the state of the latest job; None if there was none."""
    job = _read(town)
    if job is not None and job.is_running and (lock := lock_job(town, tries=1)) is not None:
        with lock:
            job = _read(town)  # it may have ended just now
        return replace(job, is_running=False, is_interrupted=True) if job and job.is_running else job
    return job


def save_job(folder: Path, job: Job) -> None:
    """Write a job's state into a market folder, even one with faulty settings; the caller holds the lock."""
    files.replace(folder / JOB_FILE, msgspec.json.encode(job), mode=files.PRIVATE)


def forget_preview(town: Town) -> None:
    """Discard the latest job unless it is running, because its preview no longer holds."""
    if (lock := lock_job(town, tries=1)) is not None:
        with lock:
            (town.path / JOB_FILE).unlink(missing_ok=True)


def mark_preview_outdated(town: Town) -> None:
    """Note that homes or customers have changed, so that the page asks for a new preview."""
    job = _read(town)
    if job is not None and job.preview is not None and (lock := lock_job(town, tries=1)) is not None:
        with lock:
            if _read(town) == job:
                save_job(town.path, replace(job, is_outdated=True))


def progress_saver(town: Town, job: Job) -> Progress:
    """Return a callback that saves a job's progress: after each month, and twice a second for invoices."""
    saved_s = 0.0

    def save(is_drawing: bool, done: int, of: int) -> None:
        nonlocal saved_s
        if not is_drawing or time.monotonic() > saved_s + SAVE_EVERY_S:
            save_job(town.path, replace(job, is_drawing=is_drawing, done=done, of=of))
            saved_s = time.monotonic()

    return save


def lock_job(town: Town, *, tries: int, job_file: str = JOB_FILE) -> IO[bytes] | None:
    """Take the lock of the running job; None if another process holds it."""
    files.make_folder((town.path / job_file).parent)
    for tried in range(tries):
        time.sleep(RETRY_S if tried else 0)
        try:
            return lock_file((town.path / job_file).with_suffix(".lock"))
        except BlockingIOError:
            continue
    return None


def _read(town: Town) -> Job | None:
    try:
        return msgspec.json.decode((town.path / JOB_FILE).read_bytes(), type=Job)
    except (FileNotFoundError, msgspec.DecodeError):  # a new job finds out everything that it held
        return None
