"""Archiving: a closed period's records are removed from the state, and only their Merkle root stays.

1. The period's utility copies the rows (`list_rows`), and states their root (`archive_period`).
2. The ledger computes that root itself, in steps. So it drops nothing that was copied wrongly.
3. After `KEPT_S` it drops the rows, in steps. Unpaid bills stay, so that they can be paid.

The tree is that of RFC 6962, as in blocks and state. Its leaves are the encoded `Row`s, in the order of keys.
If the utility names a secret, each row has a salt as its sibling, so that no proof confirms a guess at it.
"""

from collections.abc import Iterator, Sequence
from hashlib import sha256
from typing import Final

from msgspec.structs import replace

from chaincode.api import AlreadyExists, Context, InvalidArgument, Page
from chaincode.api.keys import SEPARATOR, prefix_range
from chaincode.api.records import decode, encode
from chaincode.api.versions import SUMS_WITHIN_TRADES
from chaincode.metering import firm_trades, keys
from chaincode.metering.archive_records import Archive, ArchivePeriod, ArchivePhase, Checked, Dropped, Row
from chaincode.metering.errors import NotYetFinal
from chaincode.metering.kept import closes_s
from chaincode.metering.periods import own_period
from chaincode.metering.records import MAX_SLOTS, HomeBill, Period, Traded
from wattloom import DAY_S

FINAL_S: Final = 30 * DAY_S
"""Time after a period's end by which its trades are settled, and its services are proven or void."""

KEPT_S: Final = 30 * DAY_S
"""Time for which archived rows stay in the state, so that a utility can copy them again after a restore."""

STEP_ROWS, STEP_BYTES, STEP_WORK = 500, 300_000, 2_000
"""Maximum rows (or homes) and bytes in one page or timer step, and the units of timer work for a step."""

LONGEST_PERIOD_S: Final = MAX_SLOTS * 3_600

METERING, SERVICES = "metering", "services"
BY_HOME: Final = ("promised", "traded")
"""The kinds of row whose keys are sorted by home, and then by day (UTC)."""


def final_s(period: Period) -> int:
    """Return the time after which only payments change a period's rows."""
    return max(period.closes_s, period.end_s + FINAL_S)


def salt_leaf(secret: str, index: int) -> bytes:
    """Return the salt that is the leaf at an odd index of an archive's tree. Proofs show only its hash."""
    return f"{secret}/{index}".encode()


def archive_period(ctx: Context, request: ArchivePeriod) -> None:
    """Submit the Merkle root of a closed period's rows. If it is correct, they are dropped 30 days later.

    Raises
    ------
    NotFound, Archived : no such period, or it has been dropped
    Forbidden : the caller is not its utility
    InvalidArgument : it was opened under rules 1
    NotYetFinal : its bills can be corrected, or it is over for less than 30 days
    AlreadyExists : it is archived, or a root is being checked
    """
    # READ
    period = own_period(ctx, request.slot_start_s)
    key = keys.archive(period.organisation, period.slot_start_s)
    # CHECK
    if not period.by_meter:
        raise InvalidArgument(reason="the period was opened under rules 1, which keep everything")
    if ctx.block_time_s <= (last_s := max(final_s(period), closes_s(ctx, period))):
        raise NotYetFinal(final_s=last_s)
    if ctx.state.exists(key):
        raise AlreadyExists(key=f"metering:{key}")
    # WRITE
    archive = Archive(
        organisation=period.organisation,
        slot_start_s=period.slot_start_s,
        end_s=period.end_s,
        root=request.root,
        phase=ArchivePhase.STATED,
        drops_s=ctx.block_time_s + KEPT_S,
    )
    ctx.state.put(key, archive)
    _go_on(ctx, "check_archive", Checked(period=archive.period, secret=request.secret))


def check_archive(ctx: Context, done: Checked) -> None:
    """Hash the next batch of a period's rows. After the last batch, accept or reject the submitted root."""
    ctx.take_work(STEP_WORK)
    key = keys.archive(done.period.organisation, done.period.slot_start_s)
    archive = ctx.state.get(key, Archive)
    page = rows_of(ctx, archive.organisation, archive.span, done.bookmark)
    leaves = list[bytes]()
    for row in page.items:
        leaves.append(encode(row))
        if done.secret:
            leaves.append(salt_leaf(done.secret, done.rows + len(leaves)))
    peaks = _grown(done.peaks, done.rows, leaves)
    if page.bookmark:
        rows = done.rows + len(leaves)
        _go_on(ctx, "check_archive", replace(done, bookmark=page.bookmark, rows=rows, peaks=peaks))
    elif _root(peaks) != archive.root:
        ctx.state.delete(key)
        ctx.emit("archive_rejected", archive)
    else:
        archive = replace(archive, phase=ArchivePhase.CHECKED)
        ctx.state.put(key, archive)
        ctx.emit("archived", archive)
        ctx.schedule(archive.drops_s, "drop_archived", Dropped(period=archive.period))


def drop_archived(ctx: Context, done: Dropped) -> None:
    """Drop the next rows of an archived period, except unpaid bills and trades that other periods need."""
    ctx.take_work(STEP_WORK)
    key = keys.archive(done.period.organisation, done.period.slot_start_s)
    archive = ctx.state.get(key, Archive)
    if archive.phase is not ArchivePhase.DROPPED:  # mark first, so no query returns partial data
        ctx.state.put(key, replace(archive, phase=ArchivePhase.DROPPED))
        ctx.state.drop(keys.period(archive.organisation, archive.slot_start_s))
        days = firm_trades.days_of(archive.span)
        done = replace(done, days=[day for day in days if not _has_period(ctx, archive.organisation, day)])
        if ctx.rules_version >= SUMS_WITHIN_TRADES:
            for day in done.days:
                _drop_net_trades(ctx, day)
    page = _step(
        _walk(ctx, archive.organisation, archive.span, done.bookmark, dict.fromkeys(BY_HOME, done.days))
    )
    for row in page.items:
        if _as_final(row) == row:  # otherwise a payment is still pending
            ctx.within(row.contract).state.drop(row.key)
    if page.bookmark:
        _go_on(ctx, "drop_archived", replace(done, bookmark=page.bookmark))


def _drop_net_trades(ctx: Context, day: int) -> None:
    """Drop a day's net trades and statements, once none of their organisations has a period on that day."""
    prefixes = keys.net_trades_on(day), keys.stated_on(day)
    found = [key for prefix in prefixes for key, _ in ctx.state.scan(*prefix_range(*prefix))]
    organisations = sorted({key.split(SEPARATOR)[2] for key in found})
    if not any(_has_period(ctx, organisation, day) for organisation in organisations):
        for key in found:
            ctx.state.drop(key)


def rows_of(ctx: Context, organisation: str, span: range, bookmark: str) -> Page[Row]:
    """Return the next page of a period's archive rows; `span` is a range that covers the period."""
    page = _step(_walk(ctx, organisation, span, bookmark, {"traded": firm_trades.days_of(span)}))
    return Page(items=[_as_final(row) for row in page.items], bookmark=page.bookmark)


def _go_on(ctx: Context, function: str, done: Checked | Dropped) -> None:
    ctx.schedule(ctx.block_time_s - 1, function, done)  # due in the next block, even within this second


def _as_final(row: Row) -> Row:
    """Return a row as it will be once everything is paid, so that later payments do not change its hash."""
    kind = row.key.partition(SEPARATOR)[0]
    if kind == "bill":
        bill = decode(row.value.encode(), HomeBill)
        return replace(row, value=encode(replace(bill, paid_nano=bill.amount_nano, scheduled=False)).decode())
    if kind == "traded":
        return replace(row, value=encode(replace(decode(row.value.encode(), Traded), held_nano=0)).decode())
    return row


def _has_period(ctx: Context, organisation: str, day: int) -> bool:
    """Tell whether the state has a period of an organisation that touches a day (UTC)."""
    begins_s, ends_s = day * DAY_S, (day + 1) * DAY_S
    earlier = keys.period(organisation, max(begins_s - LONGEST_PERIOD_S, 0))
    found = list(ctx.state.scan(earlier, keys.period(organisation, ends_s)))
    return bool(found) and decode(found[-1][1], Period).end_s > begins_s


def _walk(
    ctx: Context, organisation: str, span: range, bookmark: str, days: dict[str, Sequence[int]]
) -> Iterator[tuple[list[Row], str]]:
    """Yield a period's rows after a bookmark in small groups, each with the bookmark that follows it.

    A group is one row, or the rows of one home. `days` lists the wanted days for each kind in `BY_HOME`.
    """
    ranges = [(*keys.of_period(kind, organisation, span.start), METERING) for kind in keys.BY_PERIOD]
    ranges += [(*keys.of_homes(kind, organisation), METERING) for kind in days]
    ranges.append((*keys.promises(organisation, span.start, span.stop), SERVICES))
    for start, stop, contract in sorted(each for each in ranges if bookmark < each[1]):
        kind = start.partition(SEPARATOR)[0]
        first = max(start, bookmark)
        if kind not in days:
            for key, value in ctx.within(contract).state.scan(first, stop):
                yield [Row(contract=contract, key=key, value=value.decode())], key + "!"
            continue
        for party_id, rest in firm_trades.homes_in(ctx, first, stop):
            named = [keys.of_day(kind, party_id, day) for day in days[kind]]
            found = ctx.state.scan(named[0], named[-1] + "!") if named else ()
            rows = [Row(contract=contract, key=key, value=value.decode()) for key, value in found]
            yield [row for row in rows if row.key in named], rest


def _step(walk: Iterator[tuple[list[Row], str]]) -> Page[Row]:
    """Collect rows from `_walk` into one page, up to `STEP_ROWS` or `STEP_BYTES`."""
    rows = list[Row]()
    size_bytes = 0
    for count, (found, bookmark) in enumerate(walk, start=1):
        rows += found
        size_bytes += sum(len(row.value) for row in found)
        if count >= STEP_ROWS or size_bytes >= STEP_BYTES:
            return Page(items=rows, bookmark=bookmark)
    return Page(items=rows)


def _grown(peaks: Sequence[str], size: int, leaves: Sequence[bytes]) -> list[str]:
    """Add leaves to a Merkle tree, and return the roots of its full subtrees, largest first."""
    grown = list(peaks)
    for count, leaf in enumerate(leaves, start=size + 1):
        grown.append(sha256(b"\x00" + leaf).hexdigest())
        for _ in range((count & -count).bit_length() - 1):  # each trailing zero joins two equal subtrees
            grown[-2:] = [_root(grown[-2:])]
    return grown


def _root(peaks: Sequence[str]) -> str:
    root = peaks[-1]
    for left in reversed(peaks[:-1]):
        root = sha256(b"\x01" + bytes.fromhex(left + root)).hexdigest()
    return root
