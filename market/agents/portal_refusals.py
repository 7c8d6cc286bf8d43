"""Why a portal refuses a request of an agent at home. It sends the code beside the English text."""

from typing import Final

from wattloom.messages import Message

REFUSALS: Final = {
    "UNKNOWN_KEY": Message(
        "this key is not the home's agent: the home has moved back or to another computer, or is not paired"
    ),
    "UNCHECKED": Message(
        "the portal cannot check this key while the ledger does not answer; try again later"
    ),
    "NO_MANDATE": Message(
        "this key is revoked or has expired, or the home has left the market; to let it "
        "trade again, open Home, Keys in the portal"
    ),
    "TOO_MANY_ATTEMPTS": Message("too many attempts from your network; try again in five minutes"),
    "WRONG_CODE": Message(
        "the pairing code is wrong, used, or older than ten minutes; get a new one in the portal"
    ),
    "LEFT_BEFORE_PAIRING": Message("the home has left the market, so no agent can run for it"),
    "LEFT_BEFORE_RETURN": Message("the home has left the market, so its utility runs no agent for it"),
    "KEY_IN_BROWSER": Message(
        "a browser keeps your home's key; move back there, under Home, Where your agent runs"
    ),
    "KEY_REVOKED": Message("this key is revoked; move back in the portal, under Home, Where your agent runs"),
    "TOO_MANY_REPORTS": Message("too many reports for the live balance; send one every five seconds at most"),
    "NO_PRIVATE_TRADES": Message("its settings for private trades cannot be used"),
    "IMPOSSIBLE_DEAL": Message(
        "the deal is beyond the limits of a private trade, or is not the commitment's"
    ),
    "DELIVERY_NOT_OVER": Message("the delivery is not over; ask again then"),
    "LEDGER_FAILED": Message("the ledger has not done it; try again in a minute"),
    "DAMAGED_KEY": Message("the portal cannot read a key; tell your utility"),
    "MALFORMED": Message("the portal cannot read the agent's request; if this stays, tell your utility"),
}
"""The message of each code. A code never changes, because portal and agent may be of different releases."""
