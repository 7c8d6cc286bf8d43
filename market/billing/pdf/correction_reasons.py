"""The sentences that say why an invoice is corrected. A reason that is not certain is left out."""

from collections.abc import Iterator, Sequence
from datetime import date

from msgspec import UNSET

from market.billing.invoicing.issued import ONE_VALUE, IssuedInvoice
from market.billing.wording import Wording
from market.tariffs.home_choices import TariffChoice, choices_between


def reason_sentences(issued: IssuedInvoice, words: Wording) -> Iterator[str]:
    """Yield the changes of prices, tariffs, other meters and days."""
    if issued.corrects_price:
        yield words.say("A price for this period has been corrected.")
    if issued.former_tariffs is not UNSET:
        yield words.say(
            "Your tariff for this period has changed. Before: %(before)s. Now: %(now)s.",
            before=_tariffs(issued, issued.former_tariffs, words),
            now=_tariffs(issued, issued.customer.tariffs or (), words),
        )
    for label in issued.changed_meters or ():
        yield words.say("%(meter)s: the readings or your share have changed.", meter=label)
    yield from _changed_days(issued, words)


def _changed_days(issued: IssuedInvoice, words: Wording) -> Iterator[str]:
    now = {each.day for each in issued.days}
    earlier = {each.day for each in issued.before_days}
    since = issued.customer.since or date.min
    until = issued.customer.until or date.max
    names_move = issued.format >= ONE_VALUE and since <= until
    if names_move and any(day > until for day in earlier - now):
        yield words.say("You have moved out or left us, and your last day is %(day)s.", day=words.day(until))
    if names_move and any(day < since for day in earlier - now):
        yield words.say("Your first day with us is %(day)s.", day=words.day(since))
    if days := words.days(earlier - now):
        yield words.say("Days taken off: %(days)s", days=days)
    if days := words.days(now - earlier):
        yield words.say("Days added: %(days)s", days=days)


def _tariffs(issued: IssuedInvoice, choices: Sequence[TariffChoice], words: Wording) -> str:
    return "; ".join(_choice(each, words) for each in choices_between(choices, issued.first, issued.last))


def _choice(choice: TariffChoice, words: Wording) -> str:
    parts = [choice.name or words.say("standard tariff")]
    if choice.feed_in_cents_per_kwh is not UNSET:
        price = words.price(choice.feed_in_cents_per_kwh / 100, "kWh")
        parts.append(words.say("feed-in at %(price)s", price=price))
    if choice.shares is False:
        parts.append(words.say("without sharing or trading"))
    text = ", ".join(parts)
    if choice.since is None:
        return text
    return words.say("%(tariff)s from %(day)s", tariff=text, day=words.day(choice.since))
