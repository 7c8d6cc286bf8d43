"""Reads all pages of a contract's list query. If a page is too large, the page size is halved."""

from collections.abc import AsyncIterator, Iterator
from typing import Any, Generic, Protocol, TypeVar

from msgspec.structs import replace

from chaincode.api import Page, Record
from chaincode.api.errors import ResultTooLarge
from network.client._sync import Client
from network.client.errors import Refused

T = TypeVar("T", bound=Record)


class _Asking(Protocol):
    async def evaluate(self, function: str, arguments: Record, result_type: type[T], /) -> T: ...


class _Pager(Generic[T]):
    """The request for the next page of a list; None after the last."""

    def __init__(self, request: Record, kind: type[T]) -> None:
        self.request: Any = request
        self.result_type = Page[kind]  # type: ignore[valid-type]

    def take(self, page: Page[T]) -> list[T]:
        self.request = replace(self.request, bookmark=page.bookmark) if page.bookmark else None
        return page.items

    def shrink(self, refusal: Refused) -> None:
        if refusal.code != ResultTooLarge.code or self.request.limit == 1:
            raise refusal
        self.request = replace(self.request, limit=self.request.limit // 2)


def list_all(client: Client, function: str, request: Record, kind: type[T]) -> Iterator[T]:
    """Yield every record of a query that returns pages; `request` has the fields `limit` and `bookmark`.

    Pages are read one after the other, so they may be of different heights.
    """
    pager = _Pager(request, kind)
    while pager.request is not None:
        try:
            page = client.evaluate(function, pager.request, pager.result_type)
        except Refused as refusal:
            pager.shrink(refusal)
        else:
            yield from pager.take(page)


async def list_all_async(client: _Asking, function: str, request: Record, kind: type[T]) -> AsyncIterator[T]:
    """Yield every record of a query that returns pages; see `list_all`."""
    pager = _Pager(request, kind)
    while pager.request is not None:
        try:
            page = await client.evaluate(function, pager.request, pager.result_type)
        except Refused as refusal:
            pager.shrink(refusal)
        else:
            for item in pager.take(page):
                yield item
