"""Events with the auction's results (from rules 2 on). They stay in the blocks when records are dropped."""

from collections.abc import Iterable, Iterator

from chaincode.api import Context
from chaincode.api.versions import BOOK_RESULTS_ANNOUNCED
from chaincode.auction import batches
from chaincode.auction.messages import BookResults, HomeResult, RequestResults
from chaincode.auction.records import Exposure, Offer, Request, Side

HOMES_PER_EVENT = 1_000


def results_of(exposures: Iterable[Exposure]) -> Iterator[HomeResult]:
    """Yield the sum of each home's fills, unless it has neither traded nor paid."""
    for home in exposures:
        energy_wh = paid_nano = fee_nano = 0
        for fill in home.fills:
            energy_wh += fill.energy_wh
            paid_nano += fill.amount_nano
            fee_nano += fill.fee_nano or 0
        if energy_wh or paid_nano:
            yield HomeResult(
                party_id=home.party_id,
                bought_wh=energy_wh if home.side is Side.BUY else -energy_wh,
                paid_nano=paid_nano,
                fee_nano=fee_nano,
            )


def announce_book(ctx: Context, market_id: str, slot_start_s: int) -> None:
    """Emit the homes' results of a settled order book as events. Emit nothing if there are no results."""
    if ctx.rules_version < BOOK_RESULTS_ANNOUNCED:
        return
    homes = list(results_of(batches.all_exposures(ctx, market_id, slot_start_s)))
    for at in range(0, len(homes), HOMES_PER_EVENT):
        part = homes[at : at + HOMES_PER_EVENT]
        ctx.emit("book_results", BookResults(market_id=market_id, slot_start_s=slot_start_s, homes=part))


def announce_request(ctx: Context, market_id: str, closed: Request, offers: Iterable[Offer]) -> None:
    """Emit a closed request with the offers that it has accepted."""
    if ctx.rules_version >= BOOK_RESULTS_ANNOUNCED:
        accepted = [offer for offer in offers if offer.accepted_wh]
        ctx.emit("request_results", RequestResults(market_id=market_id, request=closed, accepted=accepted))
