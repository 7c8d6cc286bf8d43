"""Proposals of actions that were added after release 0.5.0.

Released programs cannot read a `Proposal` with an unknown kind of action. Such a proposal therefore holds
`PLACEHOLDER`, and its text begins with a summary of the real action, which is stored beside it. Members with
an earlier release can still list the proposal, read what it does, and vote on it.
"""

from typing import Final

from chaincode.api import Context, InvalidArgument
from chaincode.governance import keys
from chaincode.governance.messages import (
    MAX_TEXT_CHARS,
    Action,
    BookPayment,
    KnownAction,
    LaterAction,
    Proposal,
    ProposalNumber,
    Propose,
    ProposedAction,
    RemoveManufacturer,
    SetParameters,
    SetPluginBudget,
)
from chaincode.registry import removals

PLACEHOLDER: Final = SetParameters()
"""No other proposal has this action, because `set_parameters` refuses to set nothing."""


def record_action(ctx: Context, number: int, request: Propose) -> tuple[Action, str]:
    """Return the action and the text for a new `Proposal`, and store a later action beside it."""
    action = request.action
    if not isinstance(action, LaterAction):
        return action, request.text
    meters = 0
    match action:
        case RemoveManufacturer(manufacturer=name):
            meters = removals.count_meters(ctx, name)
            summary = f"remove_manufacturer {name}, meters affected: {meters}"
        case SetPluginBudget():
            summary = f"set_plugin_budget steps {action.steps} call_depth {action.call_depth}"
        case BookPayment():
            summary = f"book_payment of {action.amount_nano} nano from {action.debtor} to {action.creditor}"
    text = f"{summary} ({request.text})" if request.text else summary
    if len(text) > MAX_TEXT_CHARS:
        raise InvalidArgument(reason=f"text is {len(text) - MAX_TEXT_CHARS} characters too long")
    ctx.state.put(keys.action(number), ProposedAction(action=action, text=request.text, meters=meters))
    return PLACEHOLDER, text


def load_action(ctx: Context, proposal: Proposal) -> ProposedAction:
    """Return what a proposal really proposes."""
    if proposal.action == PLACEHOLDER:
        return ctx.state.get(keys.action(proposal.number), ProposedAction)
    return ProposedAction(action=proposal.action, text=proposal.text)


def read_action(ctx: Context, request: ProposalNumber) -> KnownAction:
    """Show a proposal's action, including the kinds for which `Proposal` holds an empty `set_parameters`.

    A `book_payment` stays an empty `set_parameters` with its summary; `read_any_action` shows it.

    Raises
    ------
    NotFound : no such proposal
    """
    proposal = ctx.state.get(keys.proposal(request.number), Proposal)
    proposed = load_action(ctx, proposal)
    if isinstance(proposed.action, BookPayment):
        return KnownAction(action=PLACEHOLDER, text=proposal.text)
    return KnownAction(action=proposed.action, text=proposed.text, meters=proposed.meters)


def read_any_action(ctx: Context, request: ProposalNumber) -> ProposedAction:
    """Show a proposal's action, of whatever kind it is.

    Raises
    ------
    NotFound : no such proposal
    """
    return load_action(ctx, ctx.state.get(keys.proposal(request.number), Proposal))
