"""The sections of `market.toml` that say how staff sign in to the portal, and where its legal notices are."""

from enum import StrEnum
from typing import Annotated
from urllib.parse import urlsplit

import msgspec
from msgspec import Meta

from wattloom.form import WrongField

WebAddress = Annotated[
    str,
    Meta(
        pattern=r"\Ahttps?://[^\s/\[\]]+(/\S*)?\Z",
        max_length=500,
        description="a URL such as https://example.org/page",
    ),
]


class Permission(StrEnum):
    """A kind of work that a staff account or an API token may do."""

    CUSTOMERS = "customers"
    READINGS = "readings"
    BILLING = "billing"
    PAYMENTS = "payments"
    PRICES = "prices"
    GRID = "grid"
    ADMINISTRATION = "administration"


class StaffSettings(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Rules for the accounts of staff and auditors.

    Fields
    ------
    second_factor : Whether accounts with a password must set up one-time codes before they can work.
    session_hours : How long after signing in a session ends. If it is not set, sessions through `[sign_on]`
        last eight hours, and others last until they are unused for 30 days.
    voters : The e-mail addresses that are told when a vote, an upgrade or a seat waits for you on a network.
        If it is not set, these e-mails go to the `sender` of `[mail]`.
    """

    second_factor: bool = False
    session_hours: Annotated[int, Meta(ge=1, le=720)] | None = None
    voters: tuple[Annotated[str, Meta(pattern=r"\A[^@\s]+@[^@\s]+\Z")], ...] = ()


class SignOnSettings(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The OpenID Connect provider through which staff sign in. Without this section, all accounts are local.

    Fields
    ------
    issuer : The provider's issuer URL, such as `https://id.example.org/realms/utility`.
    client_id : The portal's client ID at the provider.
    groups : The permissions of each of the provider's groups, such as `{ finance = ["payments"] }`.
        People in none of these groups are refused.
    client_secret_file : The file that contains the client's secret. It must have mode 600.
    scopes : The scopes that the portal asks for, separated by spaces. Some providers need `groups` here.
    groups_claim : The claim of the ID token or the userinfo endpoint that lists a person's groups or roles.
    """

    issuer: WebAddress
    client_id: Annotated[str, Meta(min_length=1)]
    groups: dict[str, tuple[Permission, ...]]
    client_secret_file: str = "keys/sign-on.secret"  # noqa: S105 - a file's name
    scopes: str = "openid profile email"
    groups_claim: str = "groups"

    def __post_init__(self) -> None:
        parts = urlsplit(self.issuer)
        if parts.scheme != "https" and parts.hostname not in {"localhost", "127.0.0.1"}:
            raise WrongField("issuer", "http is only for a provider on this machine; write its https URL")
        if "openid" not in self.scopes.split():
            raise WrongField("scopes", 'must include openid, as in "openid profile email"')


class LegalSettings(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Links at the foot of each page of the portal. A link that is not set is left out.

    Fields
    ------
    imprint : The URL of your imprint.
    privacy : The URL of your privacy notice.
    accessibility : The URL of your accessibility statement.
    """

    imprint: WebAddress | None = None
    privacy: WebAddress | None = None
    accessibility: WebAddress | None = None
