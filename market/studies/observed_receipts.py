"""Measure how often an observer can identify the meter behind an anonymous receipt."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

import numpy as np
from scipy.optimize import linear_sum_assignment

from market.studies.simulated_receipts import SLOTS, Floats, Ints, Setting, Village, simulate_village

AMOUNTS = np.geomspace(20, 20_000, 25)
"""Bounds of the classes of amounts, Wh."""

SURE = 50.0

MATCHED = 400
"""Maximum number of trees in an epoch that are matched jointly with meters; more are matched one by one."""


def by_creator(village: Village) -> Floats:
    """Score each tree against each meter by who submitted its transactions; all zero behind a relay."""
    clue = np.zeros((len(village.tree_meter), village.setting.meters))
    if not village.setting.relayed:
        clue[np.arange(len(clue)), village.tree_meter] = SURE
    return clue


def by_publication(village: Village) -> Floats:
    """Score each tree against each meter by how soon after that meter's witnessing it was published.

    Trees that appear at once could be anybody's.
    """
    if village.setting.trees_batched:
        return np.zeros((len(village.tree_meter), village.setting.meters))
    answered = np.full((village.setting.meters, int(village.tree_day.max()) + 1), np.nan)
    answered[village.tree_meter, village.tree_day] = village.tree_answered
    late = village.tree_published[:, None] - answered[:, village.tree_day].T
    return np.where(late >= 0, -np.abs(late) * SURE, -SURE)


def by_time(village: Village) -> Floats:
    """Score each tree against each meter by how its receipts' times fit the meter's past hours of use."""
    every = village.setting.relay_every
    rounds = -(-SLOTS // every)
    known = _histogram(village.history.meter, village.history.slot // every, village.setting.meters, rounds)
    return _fit(village, village.receipts.slot // every, known)


def by_amount(village: Village) -> Floats:
    """Score each tree against each meter by how its receipts' amounts fit the meter's past amounts."""
    classes = len(AMOUNTS) + 1
    past = np.digitize(village.history.energy_wh, AMOUNTS)
    known = _histogram(village.history.meter, past, village.setting.meters, classes)
    return _fit(village, np.digitize(village.receipts.energy_wh, AMOUNTS), known)


def by_readings(village: Village) -> Floats:
    """Score each tree against each meter by exact matches of its receipts with public named readings."""
    clue = np.zeros((len(village.tree_meter), village.setting.meters))
    if village.setting.own_amounts:
        read = village.receipts
        key = read.day * 10**9 + read.energy_wh
        for at in range(village.setting.meters):
            same = np.isin(key, key[read.meter == at])
            np.add.at(clue[:, at], village.tree, same * 5.0)
    return clue


CLUES: Mapping[str, Callable[[Village], Floats]] = {
    "creator": by_creator,
    "publication": by_publication,
    "time": by_time,
    "amount": by_amount,
    "readings": by_readings,
}
"""The observer's clues. Each also uses the fact that receipts share a tree."""


def name_meters(village: Village, clue: Floats, seed: int) -> Ints:
    """Return the most likely meter of each tree, (trees,); ties are broken at random.

    Where an epoch has few enough trees, each meter is named as often as it has asked, which is public.
    """
    fair = clue + np.random.default_rng(seed).random(clue.shape) * 1e-9
    if village.setting.meters * max(1, village.setting.trees_per_day) > MATCHED:
        likeliest: Ints = fair.argmax(axis=1)
        return likeliest
    return match_owners(fair, village.tree_meter, village.tree_day)


def match_owners(
    clue: Floats, owner: Ints, day: Ints, by_records: Callable[[Ints], Floats] | None = None
) -> Ints:
    """Assign trees or purses one-to-one to each day's public named records; return their owners, (n,).

    Parameters
    ----------
    clue : (n, homes) how well each thing fits each home
    owner, day : (n,) of the records, one for each thing
    by_records : returns how well some things fit each of their records
    """
    named = np.empty_like(owner)
    for number in np.unique(day):
        those = np.flatnonzero(day == number)
        fits = clue[np.ix_(those, owner[those])]
        if by_records is not None:
            fits = fits + by_records(those)
        things, records = linear_sum_assignment(fits, maximize=True)
        named[those[things]] = owner[those[records]]
    return named


def _histogram(meter: Ints, kind: Ints, meters: int, kinds: int) -> Floats:
    """Return the logarithm of how likely each kind is for each meter, (meters, kinds)."""
    counted = np.ones((meters, kinds))
    np.add.at(counted, (meter, kind), 1)
    likely: Floats = np.log(counted / counted.sum(axis=1, keepdims=True))
    return likely


def _fit(village: Village, kind: Ints, known: Floats) -> Floats:
    clue = np.zeros((len(village.tree_meter), village.setting.meters))
    np.add.at(clue, village.tree, known[:, kind].T)
    return clue


@dataclass(frozen=True)
class ReceiptScore:
    """The share of receipts whose meter the observer names, by clue and by all together.

    Attributes
    ----------
    chance : what naming meters blindly gives
    pairs : the share of pairs of one meter's receipts that their common tree links
    """

    chance: float
    pairs: float
    by_clue: dict[str, float]
    together: float


def score(setting: Setting, *, villages: int = 3, seed: int = 1) -> ReceiptScore:
    """Simulate some villages under a setting, and return the mean of the observer's scores."""
    found: dict[str, list[float]] = {name: [] for name in (*CLUES, "together")}
    pairs = []
    for number in range(seed, seed + villages):
        village = simulate_village(setting, number)
        clues = {name: clue(village) for name, clue in CLUES.items()}
        clues["together"] = np.sum(list(clues.values()), axis=0)
        for name, clue in clues.items():
            named = name_meters(village, clue, number)
            found[name].append(float(np.mean(named[village.tree] == village.receipts.meter)))
        pairs.append(count_pairs(village.tree) / count_pairs(village.receipts.meter))
    means = {name: float(np.mean(shares)) for name, shares in found.items()}
    together = means.pop("together")
    return ReceiptScore(1 / setting.meters, float(np.mean(pairs)), means, together)


USUAL = Setting()

SETTINGS: dict[str, Setting] = {
    "CONTROL one tree throughout a month": replace(USUAL, trees_per_day=0, days=30),
    "CONTROL handed in by the meters themselves": replace(USUAL, relayed=False),
    "CONTROL trees published as they are signed": replace(USUAL, trees_batched=False),
    "CONTROL readings public, amounts exact": replace(USUAL, own_amounts=True, unit_wh=1),
    "one tree a day": USUAL,
    "two trees a day": replace(USUAL, trees_per_day=2),
    "four trees a day": replace(USUAL, trees_per_day=4),
    "a tree for each receipt, nearly": replace(USUAL, trees_per_day=48, days=3),
    "one tree a day, 20 meters": replace(USUAL, meters=20),
    "one tree a day, 400 meters": replace(USUAL, meters=400, days=3),
    "four trees, relayed every half hour": replace(USUAL, trees_per_day=4, relay_every=1),
    "four trees, relayed once a day": replace(USUAL, trees_per_day=4, relay_every=48),
    "four trees, steps of 500 Wh": replace(USUAL, trees_per_day=4, unit_wh=500),
    "four trees, steps of 500 Wh, once a day": replace(USUAL, trees_per_day=4, unit_wh=500, relay_every=48),
}
"""The settings compared. Controls are deliberately unsafe, and the observer must see through them."""


def score_table(settings: dict[str, Setting] = SETTINGS, *, villages: int = 3) -> Iterator[dict[str, Any]]:
    """Yield one row for each setting, shares in percent."""
    for name, setting in settings.items():
        result = score(setting, villages=villages)
        yield {
            "setting": name,
            "meters": setting.meters,
            "pairs_%": percent(result.pairs),
            "chance_%": percent(result.chance),
            **{f"{clue}_%": percent(share) for clue, share in result.by_clue.items()},
            "together_%": percent(result.together),
        }


def count_pairs(owner: Ints) -> float:
    """Return the number of ordered pairs of entries that have the same owner."""
    sizes = np.bincount(owner)
    return float((sizes * (sizes - 1)).sum())


def percent(share: float) -> float:
    """Return a share in percent, to one decimal."""
    return round(100 * share, 1)
