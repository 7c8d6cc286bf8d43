"""The public files for founding a network: each organisation's signed part, and the file with all parts.

Every key that a part names signs it, together with the terms. So nobody can alter a part, use it under other
terms, or name a key of somebody else's. Anybody can make a whole part under another's name: its true owner
notices that, which is why all compare the genesis hash.
"""

from collections.abc import Iterator, Mapping
from hashlib import sha256
from pathlib import Path
from typing import Annotated, Any, ClassVar, Final, TypeVar

import msgspec
from msgspec import Meta

from chaincode.api.records import Name
from chaincode.governance.records import Plugins, PublicKey
from identity.certificates import Authority
from identity.digests import with_lengths
from identity.errors import IdentityError
from identity.parsing import load_certificate
from identity.signatures import VerifyingKey, verify_ed25519
from identity.tls import TlsAuthority
from identity.verify import verify_anchor
from network.chain.validators import address
from network.consortium.errors import FoundingRefused
from network.consortium.new_node import NodeKeys
from network.consortium.spec import MAX_NODES, NetworkSpec, spec_of
from wattloom.formats import read_stated
from wattloom.yaml_form import FieldError

FORMAT: Final = 1
MAX_FILE_BYTES: Final = 4 << 20
MAX_TLS_ROOT_BYTES: Final = 1_024

Certificate = Annotated[bytes, Meta(max_length=4_096)]


class Form(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A record in a file that organisations exchange."""


class Document(Form, frozen=True, kw_only=True, tag_field="kind"):
    """A whole file, with its description for error messages and its size limit."""

    WHAT: ClassVar[str]
    MAX_BYTES: ClassVar[int] = MAX_FILE_BYTES


class Terms(Form, frozen=True, kw_only=True):
    """What all founders agree on: the network file with all defaults, and the first block's contracts."""

    network: dict[str, Any]
    rules_version: Annotated[int, Meta(ge=1, le=1_000_000)]
    plugins: Plugins

    def spec(self) -> NetworkSpec:
        """Return the network; raise `FoundingRefused` if it cannot be made."""
        try:
            return spec_of(self.network)
        except FieldError as error:
            raise FoundingRefused(f"the network that it describes cannot be made: {error}") from error

    def differences(self, other: "Terms") -> list[str]:
        """Name the fields in which other terms differ, each with both values."""
        ours, theirs = (dict(_leaves("", _as_written(each))) for each in (self, other))
        return [
            f"{field[:80]!a} is {_shown(theirs.get(field))}, not {_shown(ours.get(field))}"
            for field in {**ours, **theirs}
            if ours.get(field) != theirs.get(field)
        ]


class PublicNode(Form, frozen=True, kw_only=True):
    """A node's Ed25519 public keys: one identifies it to peers, and one verifies its votes."""

    name: Name
    node_key: PublicKey
    validator_key: PublicKey

    @property
    def node_id(self) -> str:
        """The ID by which peers know the node."""
        return address(self.node_key).hex()


class Founder(Form, frozen=True, kw_only=True):
    """A founding organisation's certificates (DER) and node keys, with their date in Unix seconds."""

    organisation: Name
    made_at_s: Annotated[int, Meta(ge=1, lt=1 << 33)]
    ca_certificate: Certificate
    tls_root: Annotated[bytes, Meta(max_length=MAX_TLS_ROOT_BYTES)]
    nodes: Annotated[list[PublicNode], Meta(max_length=MAX_NODES)]


class SignedFounder(Form, frozen=True, kw_only=True):
    """A founder, and the signatures of its CA, its TLS root, and both keys of each node, in this order."""

    founder: Founder
    signatures: list[bytes]


class Part(Document, frozen=True, kw_only=True, tag="part"):
    """One organisation's contribution to a founding: the agreed terms and its signed public keys."""

    WHAT: ClassVar[str] = "a part of `wattloom network prepare`"

    format: int = FORMAT
    terms: Terms
    signed: SignedFounder


class FoundingFile(Document, frozen=True, kw_only=True, tag="founding"):
    """All parts, and the hash of the genesis that they make, which each reader computes again."""

    WHAT: ClassVar[str] = "a founding file of `wattloom network assemble`"

    format: int = FORMAT
    genesis_hash: Annotated[str, Meta(pattern=r"\A[0-9a-f]{64}\Z")]
    terms: Terms
    founders: Annotated[list[SignedFounder], Meta(max_length=MAX_NODES)]


def digest(*values: object) -> bytes:
    """Return the SHA-256 of values in canonical JSON."""
    return sha256(msgspec.json.encode(values, order="sorted")).digest()


def tls_root_name(organisation: str) -> str:
    """Return the common name of an organisation's TLS root, within the 64 characters of X.509."""
    return f"{organisation[:60]} TLS"


def sign_part(
    terms: Terms, *, authority: Authority, tls: TlsAuthority, keys: Mapping[str, NodeKeys], now_s: int
) -> Part:
    """Build an organisation's part of a founding."""
    return Part(terms=terms, signed=sign_founder(terms, authority=authority, tls=tls, keys=keys, now_s=now_s))


def sign_founder(
    terms: Form, *, authority: Authority, tls: TlsAuthority, keys: Mapping[str, NodeKeys], now_s: int
) -> SignedFounder:
    """List an organisation's public keys, and sign them and the terms with each private key."""
    founder = Founder(
        organisation=authority.organisation,
        made_at_s=now_s,
        ca_certificate=authority.certificate,
        tls_root=tls.certificate,
        nodes=[
            PublicNode(name=name, node_key=each.node.public_key, validator_key=each.validator_key)
            for name, each in keys.items()
        ],
    )
    statement = _statement(terms, founder)
    signatures = [authority.sign(statement), tls.sign(statement)]
    for node_keys in keys.values():
        signatures += [node_keys.node.sign(statement), node_keys.validator.sign(statement)]
    return SignedFounder(founder=founder, signatures=signatures)


def verify_part(terms: Form, signed: SignedFounder) -> None:
    """Raise `FoundingRefused` unless every key of a part has signed it under these terms."""
    founder, name = signed.founder, signed.founder.organisation
    statement = _statement(terms, founder)
    certificates = (founder.ca_certificate, founder.tls_root)
    node_keys = [key for node in founder.nodes for key in (node.node_key, node.validator_key)]
    try:
        for certificate, signature in zip(certificates, signed.signatures[:2], strict=True):  # (1) signed
            VerifyingKey.from_certificate(certificate).verify(signature, statement)
        for key, signature in zip(node_keys, signed.signatures[2:], strict=True):
            verify_ed25519(key, signature, statement)
    except (IdentityError, ValueError) as error:
        raise FoundingRefused(
            f"the part of {name} was altered after it was signed: get it again from {name}"
        ) from error
    try:
        anchor = verify_anchor(founder.ca_certificate, at_s=founder.made_at_s)  # (2) by a CA
    except IdentityError as error:
        raise FoundingRefused(f"the part of {name} has no usable CA: {error}") from error
    subject = load_certificate(founder.tls_root).subject.rfc4514_string()
    if (anchor.organisation, subject) != (name, f"CN={tls_root_name(name)}"):  # (3) of this organisation
        raise FoundingRefused(f"the part of {name} has a certificate that names another organisation")


def _statement(terms: Form, founder: Founder) -> bytes:
    """Return the bytes that a part's keys sign; the prefix sets them apart from votes and certificates."""
    return with_lengths(b"wattloom/founding/part/v1", digest(terms, founder))


F = TypeVar("F", bound=Document)


def read_file(path: Path, form: type[F]) -> F:
    """Read a document, without verifying it; raise `FoundingRefused` or `FormatRefused`."""
    try:
        with path.open("rb") as file:
            data = file.read(form.MAX_BYTES + 1)
    except OSError as error:
        raise FoundingRefused(f"{path} cannot be read: {error.strerror}") from error
    return parse_document(data, form, where=path)


def parse_document(data: bytes, form: type[F], *, where: Path | str) -> F:
    """Decode a document, without verifying it; raise `FoundingRefused` or `FormatRefused`."""
    path = Path(where)
    if len(data) > form.MAX_BYTES:
        raise FoundingRefused(f"{path} is not {form.WHAT}: it has more than {form.MAX_BYTES} bytes")
    data = data.removeprefix(b"\xef\xbb\xbf")  # an editor may have added a byte order mark
    read_stated(data, path, FORMAT)
    try:
        return msgspec.json.decode(data, type=form)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise FoundingRefused(f"{path} is not {form.WHAT}: {str(error)[:200]!a}") from error


def file_text(document: Document) -> bytes:
    """Return a file's bytes, which are the same on every machine."""
    return msgspec.json.format(msgspec.json.encode(document, order="sorted")) + b"\n"


def _as_written(terms: Terms) -> dict[str, Any]:
    return {**terms.network, "rules": terms.rules_version, "installed contracts": terms.plugins}


def _leaves(field: str, tree: object) -> Iterator[tuple[str, object]]:
    if isinstance(tree, dict):
        for name, value in tree.items():
            yield from _leaves(f"{field}.{name}" if field else name, value)
    elif isinstance(tree, list):
        for index, value in enumerate(tree):
            yield from _leaves(f"{field}[{index}]", value)
    else:
        yield field, tree


def _shown(value: object) -> str:
    return "absent" if value is None else ascii(value)[:80]
