"""The lines of a family's list of trades, each with what it really cost or earned, and its gain."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from market.billing.invoicing.neighbour_energy import NOTABLE_WH
from market.portal.gain import LossCause, trading_cause
from market.portal.money.trading_result import PrivatePart, TradingResult


class Outcome(NamedTuple):
    """What a bill makes of a trade: the energy that it counts, the final amount and the gain, with VAT.

    `charge_nano` is the part of the amount that is for undelivered energy, less any compensation.
    """

    delivered_wh: float
    paid_nano: float
    gain_nano: float
    charge_nano: float = 0

    @property
    def cause(self) -> LossCause:
        """The main cause of a loss."""
        return trading_cause(self.gain_nano, self.charge_nano)

    @property
    def energy_nano(self) -> float:
        """The amount for the delivered energy, without the trade's part of the trade adjustment."""
        return self.paid_nano - self.charge_nano

    @property
    def prices_nano_per_wh(self) -> tuple[int, int] | None:
        """The price of the delivered energy, and its price without the trade; None if there is none."""
        if not round(self.delivered_wh):
            return None
        untraded_nano = self.paid_nano + self.gain_nano
        return round(self.energy_nano / self.delivered_wh), round(untraded_nano / self.delivered_wh)

    @classmethod
    def summed(cls, parts: Iterable["Outcome"]) -> "Outcome":
        """Return the outcome of several slots or trades together."""
        return cls(*map(sum, zip(cls(0, 0, 0), *parts, strict=True)))


class TradeLine(NamedTuple):
    """A line of the list. Energy and money are positive for a purchase, and money includes fee and VAT.

    Attributes
    ----------
    kind, records : the name of its macro in `trade_lines.html`, and that macro's arguments
    traded_s : the starts of the slots in which it has traded energy
    energy_wh, agreed_nano : what it has traded, and the amount if all of that is delivered; that is None
        without a trade, and for a command's private trade, whose price only the bill knows
    outcome : None until it is billed, or if the bill sets it off against an opposite trade
    """

    from_s: int
    kind: str
    records: tuple[object, ...]
    traded_s: Sequence[int] = ()
    energy_wh: int = 0
    agreed_nano: int | None = None
    outcome: Outcome | None = None

    @property
    def paid_nano(self) -> int | None:
        """The amount for the billed energy if that is known, or else the agreed amount."""
        return self.agreed_nano if self.outcome is None else round(self.outcome.energy_nano)

    @property
    def differs(self) -> bool:
        """Whether the bill counts more or less energy than was traded."""
        return self.outcome is not None and round(self.outcome.delivered_wh) != self.energy_wh

    @property
    def stood_in(self) -> tuple[int, int] | None:
        """The energy and price of what the home took or supplied beyond one trade, in others' place."""
        if self.outcome is None or self.agreed_nano is None or self.kind == "automatic":
            return None
        more_wh = round(self.outcome.delivered_wh) - self.energy_wh
        if more_wh * self.energy_wh <= 0:
            return None
        return more_wh, round((self.outcome.energy_nano - self.agreed_nano) / more_wh)

    @property
    def is_negligible(self) -> bool:
        """Whether it is billed, and both its agreed and its billed energy are too small to speak of."""
        if self.outcome is None:
            return False
        return max(abs(self.energy_wh), abs(self.outcome.delivered_wh)) < NOTABLE_WH


def with_outcomes(lines: Sequence[TradeLine], results: Mapping[int, TradingResult]) -> list[TradeLine]:
    """Divide the result of each billed slot among its trades. The day's automatic trades take the rest."""
    trades_in_slot = Counter(start_s for line in lines for start_s in line.traded_s)
    taken = defaultdict[int, list[Outcome | None]](list)
    outcomes = {}
    for place, line in sorted(enumerate(lines), key=lambda each: each[1].kind == "automatic"):
        parts = []
        for start_s in line.traded_s:
            result = results.get(start_s)
            if result is None:
                part = None
            elif line.kind == "automatic" or trades_in_slot[start_s] == 1:
                part = _rest(result, taken[start_s])
            else:
                part = _share(result, line)
            taken[start_s].append(part)
            parts.append(part)
        if parts and None not in parts:
            outcomes[place] = Outcome.summed(filter(None, parts))
    return [line._replace(outcome=outcomes.get(place)) for place, line in enumerate(lines)]


def _share(result: TradingResult, line: TradeLine) -> Outcome | None:
    """Return a trade's part of a slot. Trades that are settled together share the result in proportion."""
    traded_wh, delivered_wh, charge_nano = _settled_with(result, line)
    slots = len(line.traded_s)
    share = line.energy_wh / slots / traded_wh if traded_wh else 0
    if line.agreed_nano is None or not 0 < share <= 1:
        return None
    paid_nano = line.agreed_nano / slots * delivered_wh / traded_wh + share * charge_nano
    untraded_nano = float(result.paid_nano + result.gain_nano)
    if result.delivered_wh:
        untraded_nano *= delivered_wh / result.delivered_wh
    return Outcome(share * delivered_wh, paid_nano, share * untraded_nano - paid_nano, share * charge_nano)


def _settled_with(result: TradingResult, line: TradeLine) -> tuple[int, int, int]:
    """Return the traded Wh, delivered Wh and net charge of all trades that are settled with a line."""
    private = result.private or PrivatePart(0, 0, 0)
    if result.private and line.kind in ("private", "declared"):
        return private.traded_wh, private.delivered_wh, private.charge_nano
    charge_nano = result.charge_nano - result.compensation_nano - private.charge_nano
    return result.traded_wh - private.traded_wh, result.delivered_wh - private.delivered_wh, charge_nano


def _rest(result: TradingResult, taken: Sequence[Outcome | None]) -> Outcome | None:
    """Return what the other trades of a slot leave of its result."""
    if None in taken:
        return None
    others = Outcome.summed(filter(None, taken))
    return Outcome(
        result.delivered_wh - others.delivered_wh,
        result.paid_nano - others.paid_nano,
        result.gain_nano - others.gain_nano,
        result.charge_nano - result.compensation_nano - others.charge_nano,
    )
