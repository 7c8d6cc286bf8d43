"""What every server of ours tells any gRPC tool: whether it serves, and which methods it has."""

import asyncio
from collections.abc import Callable, Iterable
from contextlib import suppress

from grpc import StatusCode
from grpc_health.v1.health_pb2 import (
    HealthCheckRequest,
    HealthCheckResponse,
    HealthListRequest,
    HealthListResponse,
)
from grpc_reflection.v1alpha import reflection

from wattloom.rpc.border import Receive, Send
from wattloom.rpc.calls import CallRefusal

WATCH_S = 5.0
"""How soon a watcher hears of a stall."""


class UnknownService(CallRefusal):
    """There is no service of this name here."""

    code, status = "UNKNOWN_SERVICE", StatusCode.NOT_FOUND

    def __init__(self) -> None:
        super().__init__("there is no service of this name here")


class Health:
    """`grpc.health.v1.Health`; the ready-made one lets a watcher who reads nothing hold up the server.

    While `is_stalled` holds, the named service does not serve. The server as a whole, whose name is empty,
    does: a restart would not help.
    """

    def __init__(self, service: str) -> None:
        self.is_stalled: Callable[[], bool] = lambda: False
        self._known = ("", service)
        self._ended = asyncio.Event()

    def end(self) -> None:
        """Tell from now on that nobody should be sent here."""
        self._ended.set()

    async def Check(self, request: HealthCheckRequest) -> HealthCheckResponse:  # noqa: N802 - the method's name
        """Tell whether a service serves."""
        if request.service not in self._known:
            raise UnknownService
        return self._state(request.service)

    async def List(self, _request: HealthListRequest) -> HealthListResponse:  # noqa: N802
        """Tell it of each service."""
        return HealthListResponse(statuses={name: self._state(name) for name in self._known})

    async def Watch(self, request: HealthCheckRequest, send: Send) -> None:  # noqa: N802
        """Tell it now, at each change, and at the server's end."""
        told = None
        while told is None or not self._ended.is_set():
            if (state := self._state(request.service)) != told:
                await send(told := state)
            with suppress(TimeoutError):
                await asyncio.wait_for(self._ended.wait(), WATCH_S)
        await send(self._state(request.service))

    def _state(self, service: str) -> HealthCheckResponse:
        if service not in self._known:
            return HealthCheckResponse(status=HealthCheckResponse.SERVICE_UNKNOWN)
        is_out = self._ended.is_set() or (bool(service) and self.is_stalled())
        return HealthCheckResponse(
            status=HealthCheckResponse.NOT_SERVING if is_out else HealthCheckResponse.SERVING
        )


class Reflection:
    """`grpc.reflection.v1alpha.ServerReflection`: the definitions of the methods."""

    def __init__(self, services: Iterable[str]) -> None:
        self._answers = reflection.aio.ReflectionServicer(services)

    async def ServerReflectionInfo(self, requests: Receive, send: Send) -> None:  # noqa: N802
        """Answer each question."""
        async for answer in self._answers.ServerReflectionInfo(requests, None):
            await send(answer)
