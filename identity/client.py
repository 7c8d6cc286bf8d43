"""Client of the identity service, for meters, registrars and monitors.

IdentityError
└── IdentityClientError
    ├── NotAnswered     it could not be reached, or is overloaded: try again
    └── Refused         it refuses the call; `code` is the stable reason
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from hashlib import sha256
from pathlib import Path
from typing import Any, Final

import grpc
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat, load_pem_public_key

from identity import files
from identity.credentials import ClientIdentity, MeterIdentity, SigningKey
from identity.digests import enrolment_statement, leaf_hash
from identity.errors import IdentityError, IdentityRejected, KeyFileError
from identity.service import statements
from identity.signatures import VerifyingKey
from identity.transparency_log import TreeHead, verify_head, verify_inclusion
from identity.wire import identity_pb2 as wire
from identity.wire.identity_pb2_grpc import IdentityStub
from wattloom.rpc.border import reason_of

_AGAIN = {grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.RESOURCE_EXHAUSTED}


class IdentityClientError(IdentityError):
    """A call to the identity service failed."""


class NotAnswered(IdentityClientError):
    """The service could not be reached, or is overloaded."""


class Refused(IdentityClientError):
    """The identity service refused the request; `code` identifies the reason."""

    def __init__(self, code: str, sentence: str) -> None:
        super().__init__(code, sentence)
        self.code = code
        self.sentence = sentence

    def __str__(self) -> str:
        return self.sentence


def error_of(error: grpc.RpcError) -> IdentityClientError:
    """Convert a gRPC error to the matching `IdentityClientError`."""
    if error.code() in _AGAIN:
        return NotAnswered(f"identity service: {error.details()}")
    reason = reason_of(error)
    return (
        Refused(reason, str(error.details()))
        if reason
        else NotAnswered(f"identity service: {error.details()}")
    )


TIMEOUT_S: Final = 30.0
RECONNECTS_WITHIN_MS: Final = 15_000
"""gRPC would wait up to two minutes, and a market that has restarted would count the meter as stopped."""


class IdentityClient:
    """A thread-safe client of one identity service.

    Parameters
    ----------
    ca_certificate : PEM of the root that vouches for the service's TLS certificate
    log_key : the log's public key, not from the service; with it, the client demands proofs of inclusion
    """

    def __init__(
        self,
        address: str,
        *,
        ca_certificate: bytes,
        log_key: VerifyingKey | None = None,
        patience_s: float = TIMEOUT_S,
    ) -> None:
        credentials = grpc.ssl_channel_credentials(ca_certificate)
        options = [("grpc.max_reconnect_backoff_ms", RECONNECTS_WITHIN_MS)]
        self._channel = grpc.secure_channel(address, credentials, options)
        self.stub: Final = IdentityStub(self._channel)
        self._log_key = log_key
        self._patience_s = patience_s

    def close(self) -> None:
        """End the connection."""
        self._channel.close()

    def __enter__(self) -> "IdentityClient":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def enrol(self, meter: MeterIdentity, *, manufactured_at_s: int, key: SigningKey) -> ClientIdentity:
        """Return the meter's operational identity for `key`, which it has made and stored before.

        The meter joins the organisation of this service, and leaves the one that has it.

        Raises
        ------
        NotAnswered, Refused : see `errors`
        IdentityRejected : the log does not prove the certificate
        """
        challenge = self.call(self.stub.Challenge, wire.ChallengeRequest(lfdi=bytes.fromhex(meter.lfdi)))
        request = enrolment(meter, challenge, manufactured_at_s=manufactured_at_s, key=key)
        return self._identity(key, self.call(self.stub.Enrol, request).issued)

    def renew(self, identity: ClientIdentity, *, key: SigningKey) -> ClientIdentity:
        """Renew `identity` with the new `key`, and return the new identity; raise as `enrol` does."""
        nonce = self._nonce()
        certificate_id = sha256(identity.certificate).digest()
        statement = statements.renewal(nonce, certificate_id, key.public_key.spki)
        request = wire.RenewRequest(
            nonce=nonce,
            certificate_id=certificate_id,
            public_key=key.public_key.spki,
            signature=identity.sign(statement),
            possession_signature=key.sign(statement),
        )
        return self._identity(key, self.call(self.stub.Renew, request).issued)

    def revoke(
        self, registrar: ClientIdentity, certificate_id: bytes, *, reason: "wire.Reason.ValueType"
    ) -> int:
        """Revoke a certificate as a registrar; return the time of revocation (Unix seconds, UTC)."""
        nonce = self._nonce()
        statement = statements.revocation(nonce, certificate_id, reason)
        request = wire.RevokeRequest(
            operator=_operator(registrar, nonce, statement), certificate_id=certificate_id, reason=reason
        )
        return int(self.call(self.stub.Revoke, request).revoked_at_s)

    def bar(self, registrar: ClientIdentity, lfdi: bytes, *, lift: bool = False) -> wire.BarResponse:
        """Bar a meter from enrolling and revoke its certificate, or lift the bar, as a registrar."""
        nonce = self._nonce()
        statement = statements.barring(nonce, lfdi, lift=lift)
        request = wire.BarRequest(operator=_operator(registrar, nonce, statement), lfdi=lfdi, lift=lift)
        answer: wire.BarResponse = self.call(self.stub.Bar, request)
        return answer

    def list(self, registrar: ClientIdentity, *, only_valid: bool = False) -> Iterator[wire.Record]:
        """Yield the issued certificates in the log's order; only a registrar may ask."""
        after_index = 0
        while True:
            nonce = self._nonce()
            statement = statements.listing(nonce, after_index, 0, only_valid=only_valid)
            request = wire.ListRequest(
                operator=_operator(registrar, nonce, statement),
                after_index=after_index,
                only_valid=only_valid,
            )
            answer = self.call(self.stub.List, request)
            yield from answer.records
            if not answer.next_index:
                return
            after_index = answer.next_index

    def crl(self, issuer_id: bytes = b"") -> bytes:
        """Return the DER of the newest list of revoked certificates."""
        return bytes(self.call(self.stub.GetCRL, wire.GetCRLRequest(issuer_id=issuer_id)).crl)

    def call(self, method: Callable[..., Any], request: object) -> Any:  # noqa: ANN401 - the method's own answer
        """Call one method of `stub`. May raise `NotAnswered` or `Refused`."""
        with _errors_ours():
            return method(request, timeout=self._patience_s, wait_for_ready=False)

    def _nonce(self) -> bytes:
        return bytes(self.call(self.stub.Challenge, wire.ChallengeRequest()).nonce)

    def _identity(self, key: SigningKey, issued: wire.Issued) -> ClientIdentity:
        if self._log_key is not None:
            verify_issued(issued, self._log_key)
        return ClientIdentity(key=key, chain=tuple(issued.chain))


def enrolment(
    meter: MeterIdentity, challenge: wire.ChallengeResponse, *, manufactured_at_s: int, key: SigningKey
) -> wire.EnrolRequest:
    """Return a meter's request to join the organisation that the challenge names."""
    public_key = key.public_key.spki
    statement = enrolment_statement(
        challenge.chain_id,
        organisation=challenge.organisation,
        lfdi=meter.lfdi,
        replaces=challenge.registration.hex(),
        request=statements.enrolment_request(challenge.nonce, manufactured_at_s, public_key),
    )
    return wire.EnrolRequest(
        nonce=challenge.nonce,
        manufacturer_chain=meter.chain,
        manufactured_at_s=manufactured_at_s,
        public_key=public_key,
        manufacturer_signature=meter.sign(statement),
        possession_signature=key.sign(statement),
        registration=challenge.registration,
    )


def verify_issued(issued: wire.Issued, log_key: VerifyingKey) -> None:
    """Verify the signed proof that the certificate is in the log; raise `IdentityRejected` if it fails."""
    head = tree_head(issued.tree_head)
    verify_head(head, log_key)  # (1) the operator's word
    leaf = leaf_hash(issued.chain[0] if issued.chain else b"")
    verify_inclusion(
        leaf, issued.leaf_index, head.tree_size, issued.audit_path, head.root_hash
    )  # (2) holds it


def tree_head(message: wire.TreeHead) -> TreeHead:
    """Read a signed head, which is not verified here."""
    return TreeHead(message.tree_size, message.root_hash, message.timestamp_s, message.signature)


def _operator(identity: ClientIdentity, nonce: bytes, statement: bytes) -> wire.Operator:
    return wire.Operator(nonce=nonce, chain=identity.chain, signature=identity.sign(statement))


@contextmanager
def _errors_ours() -> Iterator[None]:
    try:
        yield
    except grpc.RpcError as error:
        raise error_of(error) from None


class ServiceLog:
    """Reads the certificate log for `log.monitor`; its methods raise `NotAnswered` or `Refused`."""

    def __init__(self, client: IdentityClient) -> None:
        self._client = client

    def head(self) -> TreeHead:
        """Return the log's newest signed tree head."""
        answer = self._client.call(self._client.stub.GetLogRoot, wire.GetLogRootRequest())
        return tree_head(answer.tree_head)

    def entries(self, first_index: int, limit: int) -> Sequence[bytes]:
        """Return entries (DER) from an index on."""
        request = wire.GetEntriesRequest(first_index=first_index, limit=limit)
        return tuple(self._client.call(self._client.stub.GetEntries, request).entries)


def load_log_key(path: Path) -> VerifyingKey:
    """Read the certificate log's public key (PEM); raise `KeyFileError` unless it is a P-256 key."""
    try:
        loaded = load_pem_public_key(files.read_public(path))
        return VerifyingKey.from_spki(loaded.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo))
    except (ValueError, UnsupportedAlgorithm, IdentityRejected) as error:
        raise KeyFileError(
            f"{path}: is not a log's public key (PEM, P-256); use the service's log.pem"
        ) from error
