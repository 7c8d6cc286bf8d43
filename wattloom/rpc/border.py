"""Adapts our services to gRPC: decodes requests into messages, and converts exceptions to statuses."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Mapping
from contextlib import closing
from dataclasses import dataclass
from typing import Any, Final, Protocol

import grpc
from google.protobuf.any_pb2 import Any as Packed
from google.protobuf.descriptor import MethodDescriptor, ServiceDescriptor
from google.protobuf.duration_pb2 import Duration
from google.protobuf.message import DecodeError, Message
from google.protobuf.message_factory import GetMessageClass
from google.rpc.error_details_pb2 import ErrorInfo, RetryInfo
from google.rpc.status_pb2 import Status
from grpc import StatusCode
from grpc_status import rpc_status
from prometheus_client import Counter

from wattloom.logs import log
from wattloom.rpc import DOMAIN
from wattloom.rpc.calls import CALL, BadRequest, Call, CallRefusal, IdleCalls, Sender

MAX_TEXT: Final = 1_000


def error_status(
    code: StatusCode,
    sentence: str,
    *,
    reason: str,
    facts: Mapping[str, object],
    more: Iterable[Message] = (),
    retry_after_s: float | None = None,
) -> Status:
    """Build the gRPC status for an expected refusal, truncating texts to fit HTTP/2 trailers."""
    texts = {name: str(value)[:MAX_TEXT] for name, value in facts.items()}
    details: list[Message] = [ErrorInfo(reason=reason, domain=DOMAIN, metadata=texts), *more]
    if retry_after_s is not None:
        delay = Duration()
        delay.FromNanoseconds(int(retry_after_s * 1e9))
        details.append(RetryInfo(retry_delay=delay))
    return Status(
        code=code.value[0], message=sentence[:MAX_TEXT], details=[_packed(each) for each in details]
    )


def _packed(message: Message) -> Packed:
    packed = Packed()
    packed.Pack(message)
    return packed


FAILED: Final = Status(code=StatusCode.INTERNAL.value[0], message="the server failed; its log says why")

Send = Callable[[Message], Awaitable[None]]
Receive = AsyncIterator[Any]
Serve = Callable[..., Awaitable[Any]]
"""A service method. It takes a request or a stream of them, and returns a response or also takes `send`."""


class Context(Protocol):
    """The methods of gRPC's servicer context that this module uses."""

    def peer(self) -> str:
        """Return where the call comes from."""
        ...

    async def read(self) -> Any:  # noqa: ANN401
        """Return the next request, or `grpc.aio.EOF` at the end of the stream."""
        ...

    async def write(self, message: Message) -> None:
        """Send a message, waiting until the caller has room for it."""
        ...

    async def abort(self, code: grpc.StatusCode, details: str, trailing_metadata: Any) -> None:  # noqa: ANN401
        """End the call with a status, by raising."""
        ...


@dataclass(frozen=True)
class Border:
    """Builds a server's gRPC handlers, which share its call counter, idle limit and stall timeout.

    Attributes
    ----------
    ended : counts ended calls, by method and code
    idle : the server's calls that wait for their callers
    stall_s : how long a caller may leave a message unread
    """

    ended: Counter
    idle: IdleCalls
    stall_s: float

    def handlers(
        self,
        descriptor: ServiceDescriptor,
        service: object,
        status_of: Callable[[Exception], Status] = lambda _: FAILED,
        brief: Collection[str] = (),
    ) -> grpc.GenericRpcHandler:
        """Return a handler that serves each gRPC method by the method of the same name in `service`.

        A unary method takes the request, a stream also takes `send`; each may raise. `status_of` returns the
        status for an exception other than `CallRefusal`. The unary methods that `brief` names hold no place
        while their answers are under way, so gRPC sends answer and status in one write.
        """
        by_name = {
            method.name: self._handler(
                method, getattr(service, method.name), status_of, is_brief=method.name in brief
            )
            for method in descriptor.methods
        }
        return grpc.method_handlers_generic_handler(descriptor.full_name, by_name)

    def _handler(
        self,
        method: MethodDescriptor,
        serve: Serve,
        status_of: Callable[[Exception], Status],
        *,
        is_brief: bool,
    ) -> "grpc.RpcMethodHandler[Any, Any]":
        """Return a handler that reads every request as a stream.

        For a unary request gRPC would wait for the message itself, where our limits do not count the call.
        """
        request = GetMessageClass(method.input_type)
        response = GetMessageClass(method.output_type)
        handler = grpc.stream_unary_rpc_method_handler if is_brief else grpc.stream_stream_rpc_method_handler
        return handler(
            _Method(self, method, serve, status_of, is_brief=is_brief).answer,
            request_deserializer=_tolerant(request),
            response_serializer=response.SerializeToString,
        )


def _tolerant(kind: type[Message]) -> Callable[[bytes], Message | None]:
    """Return a reader that gives None for malformed bytes, so that our own refusal can be sent."""

    def read(data: bytes) -> Message | None:
        try:
            return kind.FromString(data)
        except DecodeError:
            return None

    return read


class _Method:
    """Serves one method: reads, answers, counts how calls end, and turns exceptions into statuses."""

    def __init__(
        self,
        border: Border,
        method: MethodDescriptor,
        serve: Serve,
        status_of: Callable[[Exception], Status],
        *,
        is_brief: bool,
    ) -> None:
        self._is_brief = is_brief
        self._border = border
        self._name = method.name
        self._serve = serve
        self._status_of = status_of
        self._takes_stream = method.client_streaming
        self._gives_stream = method.server_streaming
        self._ended: Final = {code: border.ended.labels(method.name, code.name) for code in grpc.StatusCode}

    async def answer(self, _: object, context: Context) -> Message | None:
        task = asyncio.current_task()
        assert task is not None  # noqa: S101 - a coroutine runs in one
        try:
            with Call(context.peer, self._border.idle, task) as call:
                CALL.set(call)
                response = await self._run(call, context)
        except BaseException as error:
            await self._abort(context, error)
            raise  # `abort` raises by itself
        self._ended[grpc.StatusCode.OK].inc()
        return response

    async def _run(self, call: Call, context: Context) -> Message | None:
        """Serve a call; return the answer if gRPC is to send it."""
        request = _requests(context) if self._takes_stream else await _read(context)
        if request is grpc.aio.EOF:
            raise BadRequest
        if self._is_brief:
            answer: Message = await self._serve(request)
            return answer
        send = call.enter_context(closing(Sender(context.write, stall_s=self._border.stall_s))).send
        if self._gives_stream:
            await self._serve(request, send)
        else:
            response = await self._serve(request)
            call.idles()
            await send(response)
        return None

    async def _abort(self, context: Context, error: BaseException) -> None:
        if not isinstance(error, Exception):
            self._ended[grpc.StatusCode.CANCELLED].inc()
            raise error
        found = refusal_status(error) if isinstance(error, CallRefusal) else self._status_of(error)
        status = rpc_status.to_status(found)
        self._ended[status.code].inc()
        if status.code is grpc.StatusCode.INTERNAL:
            log.error("call failed", method=self._name, exc_info=error)
        await context.abort(status.code, status.details, status.trailing_metadata)


async def _read(context: Context) -> Any:  # noqa: ANN401
    """Return the next request or `grpc.aio.EOF`; raise `BadRequest` if it cannot be decoded."""
    request = await context.read()
    if request is None:
        raise BadRequest
    return request


async def _requests(context: Context) -> Receive:
    while (request := await _read(context)) is not grpc.aio.EOF:
        yield request


def refusal_status(refusal: CallRefusal) -> Status:
    """Return the status of a refusal that any method may give."""
    return error_status(
        refusal.status, str(refusal), reason=refusal.code, facts={}, retry_after_s=refusal.retry_after_s
    )


def reason_of(error: grpc.RpcError) -> str:
    """Return the stable code with which a server of ours refused a call, or "" for any other failure."""
    status = rpc_status.from_call(error)
    for detail in status.details if status else ():
        info = ErrorInfo()
        if detail.Unpack(info) and info.domain == DOMAIN:
            return str(info.reason)
    return ""
