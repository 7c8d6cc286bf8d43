"""The ledger's refusals of proposals and votes, in the language of the request."""

from market.portal.language import gettext
from network.client import Refused


def governance_refusal(refusal: Refused) -> str:
    """Explain why the ledger refuses a proposal or a vote. Rare refusals keep the ledger's own sentence."""
    sentences = {
        "ALREADY_VOTED": gettext("%(organisation)s has voted already, and a vote is final."),
        "PROPOSAL_CLOSED": gettext("Proposal %(number)s is no longer open."),
        "NOT_AN_ELECTOR": gettext("%(organisation)s has no vote, because it has no active validator."),
        "NOT_FOUND": gettext("The ledger does not have this: %(key)s."),
        "ALREADY_EXISTS": gettext("The ledger has this already: %(key)s."),
        "TOO_FEW_VALIDATORS": gettext(
            "Only %(active)s validators would remain, and the ledger needs %(least)s. Add another one first."
        ),
        "TOO_FEW_SIGNING": gettext(
            "Too few of the other validators have signed the newest block. Vote again; if this stays, see "
            "which one is down."
        ),
        "SHARE_TOO_LARGE": gettext(
            "%(organisation)s would have %(seats)s of %(validators)s validators, and could stop the ledger."
        ),
        "NOT_SUSPENDED": gettext("The validator %(node)s is not suspended."),
        "UPGRADE_PLANNED": gettext("Another upgrade is planned. Have it cancelled first."),
        "NOTHING_PLANNED": gettext("No upgrade is planned."),
    }
    if refusal.code in sentences:
        return sentences[refusal.code] % refusal.details
    return gettext("The ledger refuses this: %(reason)s", reason=refusal)
