"""The service's refusals, each with a stable code and a gRPC status.

IdentityError
├── ServiceNotStarted            its folder, database or address cannot be used
└── ServiceRefusal
    ├── BadRequest               a field of the call does not fit
    ├── NonceRefused             no nonce of ours, expired, or used already: ask for another one
    ├── UnknownManufacturer      its root is not among those that the service trusts
    ├── ManufacturerRemoved      the ledger's members have voted the manufacturer out
    ├── MeterBarred              a registrar has barred the meter
    ├── NotPossessed             a signature does not prove possession of its key
    ├── NotFound                 no such certificate, list or size
    ├── NotValid                 the certificate is revoked, replaced or expired
    ├── NotAllowed               the caller is not, or no longer, a registrar of the organisation
    ├── LedgerSilent             the ledger cannot confirm the registrar now: try again later
    ├── TooOften                 above a rate limit: retry later
    └── Busy                     too many certificates are being issued: retry later
"""

from typing import ClassVar, Final

from google.rpc.status_pb2 import Status
from grpc import StatusCode

from identity.errors import Code, IdentityError, IdentityRejected, InvalidRequest
from wattloom.rpc.border import FAILED, error_status


class ServiceNotStarted(IdentityError):
    """The service cannot start, because its folder, database or address cannot be used."""


class ServiceRefusal(IdentityError):
    """The service refuses the call; `retry_after_s` hints when to try again."""

    code: ClassVar[str]
    status: ClassVar[StatusCode]

    def __init__(self, sentence: str, *, retry_after_s: float | None = None, **facts: object) -> None:
        super().__init__(sentence)
        self.facts = facts
        self.retry_after_s = retry_after_s


class BadRequest(ServiceRefusal):
    """A field of the request is invalid."""

    code, status = "BAD_REQUEST", StatusCode.INVALID_ARGUMENT

    def __init__(self, *, field: str, reason: str) -> None:
        super().__init__(f"{field} {reason}", field=field, reason=reason)


class NonceRefused(ServiceRefusal):
    """The nonce was not issued by this service, has expired, or was already used."""

    code, status = "NONCE_REFUSED", StatusCode.FAILED_PRECONDITION

    def __init__(self, *, reason: str) -> None:
        super().__init__(f"the nonce {reason}: ask for a new challenge and sign that", reason=reason)


class UnknownManufacturer(ServiceRefusal):
    """The manufacturer's root certificate is not trusted."""

    code, status = "UNKNOWN_MANUFACTURER", StatusCode.PERMISSION_DENIED

    def __init__(self, *, manufacturer: str) -> None:
        super().__init__(f"{manufacturer!a} is not a trusted manufacturer", manufacturer=manufacturer)


class ManufacturerRemoved(ServiceRefusal):
    """The ledger's members have voted the manufacturer out."""

    code, status = "MANUFACTURER_REMOVED", StatusCode.PERMISSION_DENIED

    def __init__(self, *, manufacturer: str) -> None:
        sentence = f"the ledger's members have voted the manufacturer {manufacturer} out: fit another meter"
        super().__init__(sentence, manufacturer=manufacturer)


class MeterBarred(ServiceRefusal):
    """A registrar has barred the meter from enrolling."""

    code, status = "METER_BARRED", StatusCode.PERMISSION_DENIED

    def __init__(self, *, lfdi: str) -> None:
        super().__init__(f"the meter {lfdi} is barred: only a registrar can lift that", lfdi=lfdi)


class NotPossessed(ServiceRefusal):
    """A signature does not prove possession of its key."""

    code, status = "NOT_POSSESSED", StatusCode.UNAUTHENTICATED

    def __init__(self, *, field: str) -> None:
        super().__init__(f"{field} is not the key's signature over this call's statement", field=field)


class NotFound(ServiceRefusal):
    """The requested certificate, revocation list or log size does not exist."""

    code, status = "NOT_FOUND", StatusCode.NOT_FOUND

    def __init__(self, *, what: str) -> None:
        super().__init__(f"there is no {what}", what=what)


class NotServed(ServiceRefusal):
    """Readings and trees cannot be delivered here, because this service does not run inside a market."""

    code, status = "NOT_SERVED", StatusCode.UNIMPLEMENTED

    def __init__(self) -> None:
        super().__init__(
            "this identity service runs in no market; name the address in [meters] of market.toml"
        )


class NotValid(ServiceRefusal):
    """The certificate is revoked, replaced or expired."""

    code, status = "NOT_VALID", StatusCode.FAILED_PRECONDITION

    def __init__(self, *, certificate_id: str, state: str) -> None:
        sentence = f"the certificate {certificate_id} is {state}: enrol again with the manufacturer's key"
        super().__init__(sentence, certificate_id=certificate_id, state=state)


class NotAllowed(ServiceRefusal):
    """The caller is not, or no longer, a registrar of the organisation."""

    code, status = "NOT_ALLOWED", StatusCode.PERMISSION_DENIED

    def __init__(self, *, needed: str) -> None:
        super().__init__(f"this call takes {needed}", needed=needed)


class LedgerSilent(ServiceRefusal):
    """The ledger could not be asked whether the registrar's certificate is still valid."""

    code, status = "LEDGER_SILENT", StatusCode.UNAVAILABLE

    def __init__(self, *, reason: str) -> None:
        super().__init__(
            f"the ledger does not say whether your certificate is still valid: retry later ({reason})",
            reason=reason,
            retry_after_s=5.0,
        )


class TooOften(ServiceRefusal):
    """A rate limit is exceeded."""

    code, status = "TOO_OFTEN", StatusCode.RESOURCE_EXHAUSTED

    def __init__(self, *, limit: str, retry_after_s: float) -> None:
        super().__init__(
            f"rate limit exceeded, more than {limit}: retry later", limit=limit, retry_after_s=retry_after_s
        )


class Busy(ServiceRefusal):
    """Too many certificates are being issued."""

    code, status = "BUSY", StatusCode.RESOURCE_EXHAUSTED

    def __init__(self, *, limit: int) -> None:
        super().__init__(
            f"{limit} certificates are being issued: retry later", limit=limit, retry_after_s=0.2
        )


_UNAUTHENTICATED: Final = {
    Code.SIGNATURE_INVALID,
    Code.CERTIFICATE_UNTRUSTED,
    Code.CERTIFICATE_EXPIRED,
    Code.CERTIFICATE_NOT_YET_VALID,
}


def status_of(error: Exception) -> Status:
    """Return the gRPC status for an error. Unexpected errors get a generic status without details."""
    match error:
        case ServiceRefusal():
            return error_status(
                error.status,
                str(error),
                reason=error.code,
                facts=error.facts,
                retry_after_s=error.retry_after_s,
            )
        case IdentityRejected():
            unauthenticated = error.code in _UNAUTHENTICATED
            code = StatusCode.UNAUTHENTICATED if unauthenticated else StatusCode.INVALID_ARGUMENT
            return error_status(code, str(error), reason=error.code, facts={})
        case InvalidRequest():
            return status_of(BadRequest(field="request", reason=str(error)))
    return FAILED
