"""The connection to a stock Dask cluster. Dask schedules the tasks, and repeats those of a lost worker."""

import asyncio
import logging
import ssl
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, NoReturn

import dask.config
from distributed import Client, Future, Security

from market.service.computing import tls_errors
from market.service.computing.cluster_workers import WorkerWatch
from market.service.computing.packing import WorkersFailed, run_packed
from market.storage.settings import ClusterSettings, SettingsError
from wattloom.health import Part, State
from wattloom.loaded_certificates import note_loaded
from wattloom.logs import log
from wattloom.messages import Message, Text, message_of, raised_message, system_reason, with_detail
from wattloom.release import release
from wattloom.supervision import Supervisor, Task

ANSWER_WITHIN_S: Final = 20
"""Timeout for connecting, and for each question to the scheduler or the workers, s."""

POLL_S: Final = 5
RETRY_S: Final = 30

GATHER_S: Final = 1
"""How long a check waits for new workers to name their release, s. A later answer counts at the next one."""

CLUSTER: Final = Task(
    Part.MARKET,
    "cluster",
    "Hosted homes: the service computes on its own machine, so plans and estimates may come later.",
    "See that the scheduler and its workers run, with the service's release and the cluster's certificates.",
    does="the cluster computes plans and estimates",
    fails_as=State.WARNING,
)


class Cluster:
    """Runs tasks on a cluster. If it loses the scheduler or all workers, it gives up and connects later.

    Attributes
    ----------
    width : the number of threads that take tasks; 0 while the cluster cannot be used
    """

    def __init__(self, settings: ClusterSettings, folder: Path, tasks: Supervisor) -> None:
        self.width = 0
        self._settings = settings
        self._folder = folder
        self._tasks = tasks
        self._connection: _Connection | None = None
        self._watching: asyncio.Task[NoReturn] | None = None
        self._was_tried = asyncio.Event()
        self._failures: list[Message] = []
        tls_errors.dask_setup()
        logging.getLogger("distributed").setLevel(logging.CRITICAL)  # the check reports each fault once
        dask.config.set({"distributed.admin.large-graph-warning-threshold": "1GB"})  # for the joint plan

    def start(self) -> None:
        """Begin to connect, unless that has begun."""
        self._watching = self._watching or asyncio.create_task(self._stay_connected())

    async def is_usable(self) -> bool:
        """Tell whether the cluster takes tasks. This waits only for the very first attempt to connect."""
        self.start()
        await self._was_tried.wait()
        return self.width > 0

    async def run(self, packed: bytes, timeout_s: float) -> bytes:
        """Return the result of a packed task, or raise `WorkersFailed`."""
        connection = self._connection
        if connection is None:
            raise WorkersFailed("the cluster is not connected")
        computing = asyncio.create_task(connection.compute(packed, timeout_s))
        outcomes: list[asyncio.Future[Any]] = [computing, connection.fault]
        try:
            await asyncio.wait(outcomes, return_when=asyncio.FIRST_COMPLETED)
        finally:
            computing.cancel()
            computing.add_done_callback(lambda task: task.cancelled() or task.exception())  # mark it as read
        if connection.fault.done():
            raise WorkersFailed(connection.fault.result())
        try:
            result = computing.result()
        except WorkersFailed as error:
            self._failures = [*self._failures[-1:], message_of(error)]
            self._tasks.fails(CLUSTER, error)
            raise
        self._failures = []
        return result

    async def close(self) -> None:
        """Disconnect. The scheduler then forgets the service's tasks."""
        if self._watching is not None:
            self._watching.cancel()
            await asyncio.wait([self._watching])

    async def _stay_connected(self) -> NoReturn:
        while True:
            try:
                await self._use_until_fault()
            except Exception as error:  # noqa: BLE001 - Dask passes on whatever a worker raises
                reason = Message(
                    "%(scheduler)s is not used: %(reason)s",
                    scheduler=self._settings.scheduler,
                    reason=_describe(error),
                )
                self._tasks.fails(CLUSTER, WorkersFailed(reason))
            self._was_tried.set()
            await asyncio.sleep(RETRY_S)

    def _report(self, problem: Text) -> None:
        """Warn of workers that take no tasks, and of repeated failures until a task succeeds."""
        if not self.width:
            reason = problem or Message("its workers restart")
            problem = Message(
                "%(scheduler)s is not used: %(reason)s", scheduler=self._settings.scheduler, reason=reason
            )
        elif len(self._failures) > 1:
            problem = self._failures[-1]
        if problem:
            self._tasks.fails(CLUSTER, WorkersFailed(problem))
        else:
            self._tasks.works(CLUSTER)

    async def _use_until_fault(self) -> NoReturn:
        client = Client(
            self._settings.scheduler,
            security=load_security(self._settings, self._folder),
            asynchronous=True,
            set_as_default=False,
            direct_to_workers=False,
            timeout=ANSWER_WITHIN_S / 2,
        )
        connection = _Connection(client)
        try:
            async with asyncio.timeout(ANSWER_WITHIN_S):
                await client
            while not connection.fault.done():
                self.width = await connection.check_workers()
                self._connection = connection
                self._report(connection.workers.first_fault())
                self._was_tried.set()
                await asyncio.wait([connection.fault], timeout=POLL_S)
            raise WorkersFailed(connection.fault.result())
        finally:
            self.width = 0
            self._connection = None
            connection.fail(Message("the connection is closed"))
            with suppress(Exception):  # the scheduler may be gone
                await client.close(timeout=POLL_S)


class _Connection:
    """One connection to the scheduler. The future `fault` gets the reason why it can no longer be used."""

    def __init__(self, client: Client) -> None:
        self.fault: asyncio.Future[Text] = asyncio.get_running_loop().create_future()
        self.workers = WorkerWatch()
        self._client = client
        self._releases: dict[str, str] = {}
        self._questions: dict[str, asyncio.Task[None]] = {}
        self._unreachable: set[str] = set()
        self._usable: dict[str, int] = {}
        self._restarting: asyncio.Task[None] | None = None
        self._running = 0
        self._has_room = asyncio.Event()
        self._next_task = asyncio.Lock()

    def fail(self, reason: Text) -> None:
        if not self.fault.done():
            self.fault.set_result(reason)
        if self._restarting is not None:
            self._restarting.cancel()
        for question in self._questions.values():
            question.cancel()

    async def check_workers(self) -> int:
        """Restart stuck workers, check the release of new ones, and return the number of usable threads."""
        scheduler = self._client.scheduler
        if scheduler is None:
            raise ConnectionError(Message("the connection is closed"))
        async with asyncio.timeout(ANSWER_WITHIN_S):
            workers = (await scheduler.identity(n_workers=-1))["workers"]
        stuck = self.workers.update(workers)
        is_restarting = self._restarting is not None and not self._restarting.done()
        if stuck and not is_restarting:
            self._restarting = asyncio.create_task(self._restart(stuck))
        self._releases = {worker: found for worker, found in self._releases.items() if worker in workers}
        self._unreachable &= workers.keys()
        await self._ask_releases(sorted(self.workers.threads.keys() - self._releases.keys()))
        self._usable = {}
        for worker, threads in self.workers.threads.items():
            found = self._releases.get(worker)
            if found == release():
                self._usable[worker] = threads
            elif found is not None:
                self.workers.faults[worker] = Message(
                    "the worker %(worker)s runs %(found)s, but the service runs %(needed)s",
                    worker=worker,
                    found=found,
                    needed=release(),
                )
            elif worker in self._unreachable:
                self.workers.faults[worker] = Message(
                    "the worker %(worker)s cannot be reached from the scheduler; check its address, its "
                    "port and the firewall",
                    worker=worker,
                )
        self._has_room.set()
        if not (self._usable or is_restarting or self.workers.may_recover):
            raise WorkersFailed(self.workers.first_fault() or Message("it has no workers"))
        return sum(self._usable.values())

    async def _ask_releases(self, workers: list[str]) -> None:
        """Ask each worker by itself. Wait for the answers only as long as no worker can take tasks."""
        for worker in workers:
            if worker not in self._questions:
                self._questions[worker] = asyncio.create_task(self._ask_release(worker))
        awaited = {self._questions[worker] for worker in workers if worker not in self._unreachable}
        while awaited:
            _, awaited = await asyncio.wait(awaited, timeout=GATHER_S)
            if any(self._releases.get(worker) == release() for worker in self.workers.threads):
                return

    async def _ask_release(self, worker: str) -> None:
        try:
            async with asyncio.timeout(ANSWER_WITHIN_S):
                answers = await self._client.run(release, workers=[worker])
            self._releases[worker] = answers[worker]
        except OSError:  # also a timeout; the next check asks again
            self._unreachable.add(worker)
        except Exception as error:  # noqa: BLE001 - Dask passes on whatever a worker raises
            self._releases[worker] = f"an unknown release ({_describe(error)})"
        finally:
            del self._questions[worker]

    async def _restart(self, workers: list[str]) -> None:
        log.warning(
            "stuck workers are restarted",
            faults={name: str(self.workers.faults.get(name)) for name in workers},
        )
        with suppress(Exception):  # a worker that stays stuck is tried again
            await self._client.restart_workers(workers, timeout=3 * ANSWER_WITHIN_S, raise_for_error=False)

    async def compute(self, packed: bytes, timeout_s: float) -> bytes:
        """Return a task's result, or raise `WorkersFailed`. It is sent and timed once a thread is free."""
        async with self._next_task:
            while self._usable and self._running >= sum(self._usable.values()):
                self._has_room.clear()
                await self._has_room.wait()
            self._running += 1
        future = None
        try:
            async with asyncio.timeout(timeout_s):
                future = self._submit(packed)
                return bytes(await future)
        except TimeoutError:
            raise WorkersFailed(
                "a task has not ended within %(seconds)s s", seconds=f"{timeout_s:.0f}"
            ) from None
        except Exception as error:  # Dask passes on whatever a worker raises
            raise WorkersFailed(_describe(error)) from error
        finally:
            self._running -= 1
            self._has_room.set()
            if future is not None:
                future.release()

    def _submit(self, packed: bytes) -> "Future[bytes]":
        if not self._usable:
            raise WorkersFailed("no worker takes tasks")
        return self._client.submit(
            run_packed, release(), packed, pure=False, workers=list(self._usable), allow_other_workers=True
        )


def load_security(settings: ClusterSettings, folder: Path) -> Security:
    """Return the settings for mutual TLS. Raise `SettingsError` if one of its files cannot be used."""
    files = {name: folder / getattr(settings, name) for name in ("ca", "certificate", "key")}
    for name, file in files.items():
        if not file.is_file():
            raise SettingsError(
                "%(file)s is missing; put it there, or correct cluster.%(setting)s in market.toml",
                file=file,
                setting=name,
            )
    try:
        context = ssl.create_default_context(cafile=files["ca"])
        context.load_cert_chain(files["certificate"], files["key"], password="")
    except OSError as error:
        raise SettingsError(
            "the files under [cluster] in market.toml cannot be used (%(reason)s); they must be "
            "readable PEM files, and the key must belong to the certificate and have no password",
            reason=system_reason(error),
        ) from error
    note_loaded(files["ca"])
    note_loaded(files["certificate"], is_chain=True)
    return Security(
        require_encryption=True,
        tls_ca_file=str(files["ca"]),
        tls_client_cert=str(files["certificate"]),
        tls_client_key=str(files["key"]),
    )


def _describe(error: BaseException) -> Message:
    """Describe the first cause of an error, because Dask reports a refused certificate as a timeout."""
    if own := raised_message(error):
        return own
    while isinstance(error.__cause__, Exception):
        error = error.__cause__
    if isinstance(error, ssl.SSLError) or "SSLError" in str(error):
        reason = Message("TLS has failed; check that all certificates are valid and from the same CA")
    else:
        reason = Message("the scheduler or a worker does not answer")
    return with_detail(reason, " ".join(str(error).split())[:300])
