"""When each account of single sign-on last signed out.

The provider's session outlives ours. The time is stored on the server, because the next person at the same
browser can delete a cookie.
"""

from typing import Final

from market.storage.records import Records
from market.storage.records.change_log import ChangeSubject

ASKS_AGAIN: Final = "asks_again"
"""The session's key that is set while the provider must check the person anew."""


def save_sign_out(records: Records, account: str, now_s: int) -> None:
    """Store that an account has signed out."""
    with records.transaction() as transaction:
        times = transaction.log.seen(ChangeSubject.SIGN_IN).get("", {})
        transaction.log.put_seen(ChangeSubject.SIGN_IN, {"": times | {account: str(now_s)}})


def last_sign_out_s(records: Records, account: str) -> int:
    """Return when an account last signed out, or 0 if it never has."""
    with records.change_log() as log:
        return int(log.seen(ChangeSubject.SIGN_IN).get("", {}).get(account, 0))
