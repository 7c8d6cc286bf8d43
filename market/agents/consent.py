"""Consent: what may be done with a home's data beyond billing it.

A home gives all of it when it joins, and can withdraw each part by itself. Source: GDPR, article 7(3).
"""

from enum import StrEnum

import msgspec


class Purpose(StrEnum):
    """What a home can do without, and still take part."""

    DEVICES = "devices"
    """Its devices tell the utility what they measure, and its agent steers them."""
    TRADING = "trading"
    """Its agent trades before delivery, which all members of the market can see."""
    SUPPORT = "support"
    """Staff and auditors open all its pages, and not only those about money."""


class Consent(msgspec.Struct, frozen=True, kw_only=True):
    """A home's last word on a purpose; `since_s` is None if that was when it joined."""

    purpose: Purpose
    is_given: bool = True
    since_s: int | None = None
