"""The table and the sentences on a home's traded energy, which are the same on its pages and invoices."""

from collections.abc import Callable

from market.billing.invoicing.trade_figures import TradedEnergy, TradeTotals
from market.billing.wording import Wording

FormatEnergy = Callable[[int], str]


def trade_table(totals: TradeTotals, words: Wording, energy: FormatEnergy) -> list[list[str]]:
    """Return the column names, and the rows that lead from the agreed energy to the delivered energy."""
    sides = {words.say("Bought"): totals.bought, words.say("Sold"): totals.sold}
    sides = {name: side for name, side in sides.items() if side.agreed_wh}
    labels = {
        "agreed_wh": words.say("Agreed"),
        "missed_wh": words.say("less: missed by your home"),
        "covered_wh": words.say("(of which neighbours covered)"),
        "missed_by_partners_wh": words.say("less: missed by your partners"),
        "stood_in_wh": words.say("plus: covered for neighbours"),
        "delivered_wh": words.say("Delivered"),
    }
    rows = [[words.say("Traded energy"), *sides]]
    for field, label in labels.items():
        values_wh = [getattr(side, field) for side in sides.values()]
        if any(values_wh) or field == "delivered_wh":
            rows.append([label, *map(energy, values_wh)])
    return rows


def who_missed(totals: TradeTotals, words: Wording, energy: FormatEnergy) -> list[str]:
    """Return a sentence on the purchases and one on the sales, unless they were delivered as agreed."""

    def sentence(side: TradedEnergy, frame: str, by_home: str, by_partners: str) -> str:
        causes_wh = {
            by_home: side.missed_wh,
            by_partners: side.missed_by_partners_wh,
            words.say("you covered %(energy)s for neighbours"): side.stood_in_wh,
        }
        causes = "; ".join(cause % {"energy": energy(wh)} for cause, wh in causes_wh.items() if wh)
        values = {"agreed": energy(side.agreed_wh), "delivered": energy(side.delivered_wh), "causes": causes}
        return frame % values if causes else ""

    purchases = sentence(
        totals.bought,
        words.say("You bought %(agreed)s, and %(delivered)s were delivered: %(causes)s."),
        words.say("your home did not draw %(energy)s"),
        words.say("the sellers did not feed in %(energy)s"),
    )
    sales = sentence(
        totals.sold,
        words.say("You sold %(agreed)s, and %(delivered)s were delivered: %(causes)s."),
        words.say("your home did not feed in %(energy)s"),
        words.say("the buyers did not take %(energy)s"),
    )
    return list(filter(None, (purchases, sales)))


def money_notes(
    totals: TradeTotals | None, words: Wording, *, is_charged: bool, is_compensated: bool
) -> list[str]:
    """Explain the amounts for energy that was not delivered."""
    notes = []
    if is_charged and totals is not None and totals.both_sides.missed_wh:
        notes.append(
            words.say(
                "The charge for missed trades is based on what your partners would have gained from the "
                "energy that your home missed, and bears no VAT because nothing was supplied."
            )
        )
    elif is_charged:  # trades have cancelled each other, or their price was worse than the tariff
        notes.append(
            words.say(
                "The charge for missed trades is the part of their price that is not returned, and "
                "bears no VAT because nothing was supplied."
            )
        )
    if is_compensated:
        notes.append(
            words.say(
                "Your compensation is paid by the homes that missed their trades, without VAT because "
                "nothing was supplied."
            )
        )
    return notes
