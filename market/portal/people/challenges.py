"""Passkey challenges: a new one for each attempt, kept in the session for a few minutes."""

import time
from typing import Final

from flask import Response, request, session

from market.users.passkeys import VALID_S, Site, new_challenge

KEY: Final = "challenge"


def site() -> Site:
    """Return the site under which the browser reached the portal; passkeys are bound to it."""
    return Site(name=request.host.partition(":")[0], origin=request.host_url.rstrip("/"))


def begin() -> str:
    """Return a new challenge, and remember it."""
    made = new_challenge()
    session[KEY] = [made, int(time.time()) + VALID_S]
    return made


def challenge() -> str | None:
    """Return the challenge of this attempt, once; None if there is none or it is too old."""
    made, until_s = session.pop(KEY, (None, 0))
    return made if time.time() < until_s else None


def json_text(text: str) -> Response:
    """Return a response from text that is already JSON."""
    return Response(text, mimetype="application/json")
