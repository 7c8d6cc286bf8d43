"""The values of parameters to which a market cannot adapt, for the voters' warnings and a market's check."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

from chaincode.governance.records import ExistenceRules, MarketRules
from wattloom import DAY_S
from wattloom.messages import Message, joined, prefixed

LONGEST_GATE_S: Final = 3_600
"""The longest gate of a market's order books. Released agents refuse a longer one."""

METER_ROUNDS_S: Final = 120
"""Two rounds of a meter's process, in which it takes any step for certain, s."""

SHORTEST_EPOCH_S: Final = 3_600
"""Key trees are published every quarter of an hour, so they come too late for much of a shorter epoch."""

USUAL_MARKET: Final = MarketRules()
USUAL_EXISTENCE: Final = ExistenceRules()


@dataclass(frozen=True, slots=True)
class Risk:
    """What can go wrong if `applies` holds for the values of the parameters `names`, in this order."""

    names: tuple[str, ...]
    applies: Callable[..., bool]
    effect: Message

    def is_met(self, values: Mapping[str, int]) -> bool:
        """Tell whether parameters, by name, have this risk."""
        return self.names[0] in values and self.applies(*(values[name] for name in self.names))


RECEIPT_RISKS: Final = (
    Risk(
        ("existence.epoch_s", "existence.request_s", "existence.publish_s"),
        lambda epoch_s, request_s, publish_s: epoch_s < max(request_s + publish_s, SHORTEST_EPOCH_S),
        Message("an epoch ends before the next one's keys are ready, so private trades stop in between"),
    ),
    Risk(
        ("existence.epoch_s", "existence.depth"),
        lambda epoch_s, depth: 2**depth * DAY_S < epoch_s,
        Message("a meter has less than one key a day, so private trades stop until the epoch ends"),
    ),
    Risk(
        ("existence.request_s",),
        lambda request_s: request_s < METER_ROUNDS_S,
        Message("meters can miss the time to request keys, and their homes then make no private trades"),
    ),
    Risk(
        ("existence.publish_s",),
        lambda publish_s: publish_s < METER_ROUNDS_S,
        Message(
            "meters cannot report a silent witness in time, so one such witness stops all private trades"
        ),
    ),
    Risk(
        ("existence.grace_s",),
        lambda grace_s: grace_s < METER_ROUNDS_S,
        Message("a receipt from the end of an epoch can come too late to pay for its private trade"),
    ),
)
"""The risks that come true in every market with private trades."""

RISKS: Final = (
    Risk(
        ("market.gate_closure_s",),
        lambda gate_s: gate_s > 0,
        Message("order books that are open already keep their gate. Only new ones get at least this gate"),
    ),
    Risk(
        ("market.gate_closure_s",),
        lambda gate_s: gate_s > LONGEST_GATE_S,
        Message(
            "with a gate above %(longest_gate_s)s s, a new market opens no order books, and any "
            "market whose session is closer to midnight than the gate stops planning together. "
            "Bills go on",
            longest_gate_s=LONGEST_GATE_S,
        ),
    ),
    Risk(
        ("market.highest_price_cap_nano_per_wh",),
        lambda highest: highest < USUAL_MARKET.highest_price_cap_nano_per_wh,
        Message(
            "a market whose tariff has a higher price stops opening days, and cannot bill them. "
            "A day with a higher spot price gets the fallback price"
        ),
    ),
    Risk(
        ("market.horizon_s",),
        lambda horizon_s: horizon_s < 7 * DAY_S,
        Message(
            "markets open fewer than seven days ahead, so a shorter outage leaves a day that was not opened"
        ),
    ),
    Risk(
        ("market.exchange_nano_per_wh",),
        lambda price: price > 10 * USUAL_MARKET.exchange_nano_per_wh,
        Message("trades between utilities soon use up their issuing limits, and stop then"),
    ),
    Risk(
        ("existence.needed",),
        lambda needed: needed > USUAL_EXISTENCE.needed,
        Message("private trades stop if fewer meters than this serve as witnesses"),
    ),
    Risk(
        ("existence.trees",),
        lambda trees: trees < USUAL_EXISTENCE.trees,
        Message("if a utility has more certified meters than this, the others make no private trades"),
    ),
    *RECEIPT_RISKS,
)


def risk_warnings(before: Mapping[str, int], after: Mapping[str, int]) -> list[Message]:
    """Return a sentence for each risk of the parameters that change."""
    return [
        prefixed(joined(risk.names), risk.effect)
        for risk in RISKS
        if risk.is_met(after) and any(before.get(name) != after[name] for name in risk.names)
    ]
