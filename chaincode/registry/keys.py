"""State keys of `registry`."""

from chaincode.api import keys
from chaincode.api.records import split_party


def organisation(name: str) -> str:
    """`organisation/<name>`."""
    return keys.join("organisation", name)


def last_day(name: str) -> str:
    """`last_day/<name>`: the last day that a leaving organisation delivers."""
    return keys.join("last_day", name)


def admission(name: str) -> str:
    """`admission/<name>`: marks an organisation that was admitted to the running ledger, from rules 10 on."""
    return keys.join("admission", name)


def former_organisation(name: str) -> str:
    """`former/<name>`: an organisation that has left, and the CA that it had."""
    return keys.join("former", name)


def servers(name: str) -> str:
    """`servers/<name>`: the servers that an organisation has published."""
    return keys.join("servers", name)


def client(client_id: str) -> str:
    """`client/<id>`."""
    return keys.join("client", client_id)


def agent(party_id: str, client_id: str) -> str:
    """`agent/<party>/<client>`: a key that may trade for a home."""
    return keys.join("agent", party_id, client_id)


def party(party_id: str) -> str:
    """`party/<party>`: the client that the party is bound to."""
    return keys.join("party", party_id)


def revocation(organisation: str, client_id: str) -> str:
    """`revocation/<organisation>/<client>`: a revoked certificate. It affects only that organisation."""
    return keys.join("revocation", organisation, client_id)


def home(party_id: str) -> str:
    """`home/<organisation>/<name>`: a home. An organisation's homes share a key prefix."""
    return keys.join("home", *split_party(party_id))


def manufacturer(name: str) -> str:
    """`manufacturer/<name>`."""
    return keys.join("manufacturer", name)


def removal(name: str) -> str:
    """`removal/<name>`: the last vote that removed a manufacturer."""
    return keys.join("removal", name)


def enrolled_after(lfdi: str) -> str:
    """`enrolled_after/<lfdi>`: the last removal of its manufacturer before a meter enrolled."""
    return keys.join("enrolled_after", lfdi)


def meter(lfdi: str) -> str:
    """`meter/<lfdi>`."""
    return keys.join("meter", lfdi)


def meter_certificate(organisation: str, lfdi: str) -> str:
    """`meter_certificate/<organisation>/<lfdi>`: the client through which the meter acts, or last acted."""
    return keys.join("meter_certificate", organisation, lfdi)


def announced(organisation: str, client_id: str) -> str:
    """`announced/<organisation>/<client>`: the meter to which an organisation issued this certificate."""
    return keys.join("announced", organisation, client_id)


def installed(lfdi: str) -> str:
    """`installed/<lfdi>`: the home that the meter measures."""
    return keys.join("installed", lfdi)


def home_meter(party_id: str) -> str:
    """`home_meter/<organisation>/<name>`: the meter that measures the home."""
    return keys.join("home_meter", *split_party(party_id))


def measures_since(party_id: str) -> str:
    """`measures-since/<party>`: when the home's meter was installed."""
    return keys.join("measures-since", party_id)


def former_home(party_id: str) -> str:
    """`former_home/<organisation>/<name>`: a home's record from before it moved out or was changed."""
    return keys.join("former_home", *split_party(party_id))


def former_authority(organisation: str, certificate_id: str) -> str:
    """`former_authority/<organisation>/<SHA-256>`: a CA certificate that has been replaced."""
    return keys.join("former_authority", organisation, certificate_id)


def log_head(organisation: str, hour: int) -> str:
    """`log_head/<organisation>/<hour since 1970>`: the head of an organisation's change log."""
    return keys.join("log_head", organisation, f"{hour:07d}")


def replacement(organisation: str) -> str:
    """`replacement/<organisation>`: the last replacement of its CA by vote."""
    return keys.join("replacement", organisation)


def origin(organisation: str, certificate_id: str) -> str:
    """`origin/<organisation>/<SHA-256>`: the generation and the kind of CA that a certificate comes from."""
    return keys.join("origin", organisation, certificate_id)


def order_delegation(party_id: str) -> str:
    """`order_delegation/<party>`: the utility that may send a home's orders."""
    return keys.join("order_delegation", party_id)


def delegation(party_id: str) -> str:
    """`delegation/<party>`: a party whose certificates a market's clients may revoke and rebind."""
    return keys.join("delegation", party_id)


def limited_revocation(organisation: str, client_id: str) -> str:
    """`limited_revocation/<organisation>/<client>`: a market has revoked this certificate before its use."""
    return keys.join("limited_revocation", organisation, client_id)


def voting_key(organisation: str, digest: str) -> str:
    """`voting_key/<organisation>/<digest>`: the certificate with which a public key was last enrolled."""
    return keys.join("voting_key", organisation, digest)


def voter(organisation: str, party_id: str) -> str:
    """`voter/<organisation>/<party>`: the voting key that was last enrolled for a party."""
    return keys.join("voter", organisation, party_id)
