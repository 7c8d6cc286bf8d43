"""What a browser's passkey has to sign: a new challenge for each attempt, kept in the session for minutes."""

import time
from typing import Final

from flask import Response, request, session

from market.portal.people.passkeys import Site, new_challenge

KEY: Final = "challenge"
VALID_S: Final = 300


def site() -> Site:
    """Return where the browser has found the portal; it makes and shows passkeys for that place alone."""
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
    """Return JSON that is written already."""
    return Response(text, mimetype="application/json")
