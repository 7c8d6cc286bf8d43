"""Extend the sample of a table that is ordered by time, whose first rows may span only minutes."""

import pickle
import zlib
from collections.abc import Iterator, Sequence
from itertools import chain, count

from market.meter_files.tables.coded import row_keys
from market.meter_files.tables.table import Block, clean
from market.meter_files.tables.times import Samples, TimeCandidates

DATES_FOR_NUMBERS = 3
"""The highest number of an interval gives its length, so a whole day is needed. One date may be mistyped."""


def look_ahead(
    blocks: Iterator[Block], cells: Sequence[list[str]], samples: Samples, found: TimeCandidates
) -> Iterator[Block] | None:
    """Add later rows to the columns `cells` if their times do not yet show the length of an interval.

    Return all of `blocks` again, or None if none was read.
    """
    if times := [*found.moments, *found.clocks]:
        return _sample_until(blocks, cells, samples, watched=times, others=[], wanted=2)
    if numbers := found.numbers():
        dates = found.dates[:1]
        return _sample_until(blocks, cells, samples, watched=dates, others=numbers, wanted=DATES_FOR_NUMBERS)
    return None


def _sample_until(
    blocks: Iterator[Block],
    cells: Sequence[list[str]],
    samples: Samples,
    *,
    watched: Sequence[int],
    others: Sequence[int],
    wanted: int,
) -> Iterator[Block] | None:
    """Add a row for each time of a block, until a watched column has `wanted` different cells."""
    seen = {at: set(samples[at]) for at in watched}
    packed = []  # compressed, because a day of a large town has millions of rows
    while max(map(len, seen.values())) < wanted and (block := next(blocks, None)) is not None:
        packed.append(zlib.compress(pickle.dumps(block), level=1))
        columns = block.columns(len(cells))
        keys = row_keys([columns[at] for at in (*watched, *others)])
        rows = dict(zip(keys, count())).values()
        for sample, column in zip(cells, columns, strict=True):
            sample.extend(column[row] for row in rows)
        for at, own in seen.items():
            texts = (clean(columns[at][row]) for row in rows)
            own.update(text for text in texts if text[:1].isdigit())
    if not packed:
        return None
    return chain((pickle.loads(zlib.decompress(each)) for each in packed), blocks)  # noqa: S301 - our own data
