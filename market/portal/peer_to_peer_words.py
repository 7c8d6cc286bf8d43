"""The wording of pages in a peer-to-peer market, in which the alternative to a trade is the tariff."""

from typing import Final

WITHOUT_SHARING: Final = {
    "Only matched orders get this price. All other energy is shared, or goes by the tariff.": (
        "Only matched orders get this price. All other energy is billed at your tariff."
    ),
    "Energy that is traded gets the auction's price, which is your price or a better one, and is not "
    "shared.": ("Energy that is traded gets the auction's price, which is your price or a better one."),
    "What sharing would pay at that time is not known yet.": "Your tariff for that time is not known yet.",
    "%(homes)s homes plan to share %(energy)s.": "%(homes)s homes plan to trade %(energy)s.",
    "In the CE-SDT scheme, a home publishes a request, neighbours answer, and a contract on the ledger "
    "takes the cheapest answers. Each seller gets its own price. Agents ask a price halfway between "
    "sharing and the request's limit, so the expected gain assumes that.": (
        "In the CE-SDT scheme, a home publishes a request, neighbours answer, and a contract on the "
        "ledger takes the cheapest answers. Each seller gets its own price. Agents ask a price halfway "
        "between the feed-in price and the request's limit, so the expected gain assumes that."
    ),
    "It sells only the surplus that it expects, within its limits, and above what sharing would probably "
    "pay. An answer that is taken is binding, so a wrong forecast can cost you money.": (
        "It sells only the surplus that it expects, within its limits, and above your feed-in price. An "
        "answer that is taken is binding, so a wrong forecast can cost you money."
    ),
    "Your bill credits that payment, and charges what your meter counts, with sharing as usual.": (
        "Your bill credits that payment, and charges what your meter counts."
    ),
    "At the suggested price, seller and buyer gain the same compared with sharing. The list of times "
    "shows the power that you expect to have to spare after your other sales and offers.": (
        "At the suggested price, seller and buyer gain the same compared with the tariff. The list of "
        "times shows the power that you expect to have to spare after your other sales and offers."
    ),
    "Your utility uses the order books of another one, and their settings do not fit yet. Ask your "
    "utility. Sharing and bills go on.": (
        "Your utility uses the order books of another one, and their settings do not fit yet. Ask your "
        "utility. Until then, all energy is billed at your tariff."
    ),
    "What you have to spare until then is still shared with neighbours.": (
        "Until then your energy is billed at your tariff."
    ),
    "Without this, they see no new trades of your agent. What is left over is still shared.": (
        "Without this, they see no new trades of your agent, and your energy is billed at your tariff."
    ),
    "Your agent has no valid key, and makes no trades. You still get energy, and share what you have to "
    "spare.": ("Your agent has no valid key, and makes no trades. You still get energy, at your tariff."),
    "Your agent has no link to devices, so your home only shares. Bills go by your meter.": (
        "Your agent has no link to devices. Bills go by your meter."
    ),
    "It would earn %(earns)s, and cost %(costs)s in energy, rebate and wear.": (
        "It would earn %(earns)s, and cost %(costs)s in energy and wear."
    ),
    "Days without sharing": "Days billed at the tariff",
    "The market could not bill these days, so the amounts above lack them. Your invoice bills their "
    "readings by the tariff, without sharing.": (
        "The market could not bill these days, so the amounts above lack them. Your invoice bills their "
        "readings by the tariff."
    ),
    "traded or shared": "traded or not",
    "Wattloom lets neighbours share and trade solar power, on a ledger that every member can check.": (
        "Wattloom lets neighbours trade solar power, on a ledger that every member can check."
    ),
    "Make a trade, then skip ahead to its bill.": "Agents trade all day. Join in, then skip to your bill.",
    "Two utilities, one community": "Two utilities, one order book",
    "Their homes plan and share together.": "Their homes trade with each other.",
    "days without sharing: %(days)s": "days billed at the tariff: %(days)s",
    "The readings of %(homes)s homes from %(first)s to %(last)s, with VAT and without sharing. These bills "
    "stay as they are.": (
        "The readings of %(homes)s homes from %(first)s to %(last)s, with VAT and without trades. These "
        "bills stay as they are."
    ),
    "Your homes plan and share energy only with each other. With a charter that all utilities sign, they "
    "also do so with the homes of other utilities on this ledger.": (
        "Your homes plan only with each other. With a charter that all utilities sign, they plan in one "
        "session with the homes of other peer-to-peer markets that use the same order books."
    ),
    "Your homes then plan and share only with each other, from the next day that is not planned yet. To "
    "come back, all members must sign a new charter.": (
        "Your homes then plan only with each other, from the next day that is not planned yet. To come "
        "back, all members must sign a new charter."
    ),
}
"""The replacement of each usual sentence; the catalogues translate both."""
