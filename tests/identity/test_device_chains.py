"""The profile of manufacturers' certificates, tested with chains from OpenSSL."""

import subprocess
from hashlib import sha256

import pytest

from identity import der
from identity.certificate_profile import ECDSA_WITH_SHA256
from identity.credentials import MeterIdentity, load_pem, to_pem
from identity.device_chains import valid_from_s, verify_device, verify_root
from identity.errors import IdentityRejected
from identity.parsing import describe
from tests.docs import pages
from tests.identity.openssl_chains import CA, FACTORY, LEAF, MADE_S, PROFILES, ROOT, SIGNS, make_meter, with_s

pytestmark = pytest.mark.long  # they need the program openssl

LATER_S = MADE_S + 20 * 365 * 86_400


def verify(chain, root=None):
    return verify_device(chain, root or chain[-1], manufactured_at_s=MADE_S + 60, enrols_at_s=LATER_S)


@pytest.fixture(scope="module")
def meter(tmp_path_factory):
    return make_meter(tmp_path_factory.mktemp("made") / "meter", PROFILES["00FF10"])


def test_both_forms_of_the_signatures_are_one_meter_with_the_id_of_the_low_form(meter):
    low = with_s(meter, high=False)
    high = with_s(meter, high=True)
    expected = sha256(low.certificate).hexdigest()[:40]
    assert verify(high.chain, low.chain[-1]).lfdi == expected
    assert verify(low.chain, high.chain[-1]).lfdi == expected
    assert describe(high.certificate).lfdi == expected


def test_no_other_encoding_or_changed_byte_is_accepted(meter):
    leaf = meter.certificate
    others = [leaf + b"\0", leaf[:-1], b"\x30\x83\x00" + leaf[2:], b""]
    for mask in (0x01, 0x80):
        others += [leaf[:at] + bytes([byte ^ mask]) + leaf[at + 1 :] for at, byte in enumerate(leaf)]
    for other in others:
        with pytest.raises(IdentityRejected, match="the meter's certificate: "):
            verify((other, *meter.chain[1:]))


def test_a_foreign_or_incomplete_chain_is_refused(meter, tmp_path):
    foreign = make_meter(tmp_path / "foreign", PROFILES["00FF10"])
    assert verify_root(foreign.chain[-1]) != verify_root(meter.chain[-1])
    for chain, problem in [
        (foreign.chain, "the root certificate: must be the one that is trusted"),
        ((*foreign.chain[:2], meter.chain[2]), "intermediate certificate 1: signature"),
        ((foreign.chain[0], *meter.chain[1:]), "the meter's certificate: signature"),
        (meter.chain[::2], "the meter's certificate: issuer"),
        (meter.chain[:2], "end with the self-signed root"),
        (meter.chain[:1], "must have 2 to 4 certificates"),
    ]:
        with pytest.raises(IdentityRejected, match=problem):
            verify(chain, meter.chain[-1])


@pytest.mark.parametrize(
    ("place", "change", "problem"),
    [
        (0, {"extensions": f"{CA},pathlen:0"}, "basicConstraints: pathlen must be absent or at least 1"),
        (0, {"curve": "P-384"}, "public key: must be"),
        (1, {"until": "20000101000001Z"}, "notAfter: is 2000-01-01T00:00:01Z"),
        (1, {"extensions": "basicConstraints=CA:FALSE"}, "basicConstraints: must have CA:TRUE"),
        (1, {"extensions": f"basicConstraints=CA:TRUE {SIGNS}"}, "keyUsage: .* keyCertSign"),
        (1, {"extensions": f"{CA} nameConstraints=permitted;DNS:example.org"}, "nameConstraints"),
        (2, {"until": "20100101000000Z"}, "notAfter: .* must not have passed at enrolment"),
        (2, {"extensions": CA}, "basicConstraints: must be absent"),
        (2, {"extensions": "keyUsage=keyAgreement"}, "keyUsage: .* digitalSignature"),
        (2, {"extensions": "extendedKeyUsage=serverAuth"}, "extendedKeyUsage: .* clientAuth"),
        (2, {"extensions": "2.999.1=critical,ASN1:NULL"}, "extension 2.999.1: is critical"),
        (2, {"digest": "sha384"}, "signature algorithm: must be ecdsa-with-SHA256"),
        (2, {"subject": "/O=Acme"}, "subject: needs a CN"),
    ],
)
def test_a_refusal_names_the_certificate_and_the_field(tmp_path, place, change, problem):
    links = [ROOT, FACTORY, LEAF]
    links[place] = links[place]._replace(**change)
    chain = make_meter(tmp_path / "meter", links).chain
    role = ("the root certificate", "intermediate certificate 1", "the meter's certificate")[place]
    with pytest.raises(IdentityRejected, match=f"^{role}: {problem}"):
        verify(chain)


def test_the_manuals_recipe_makes_a_genuine_meter(tmp_path):
    [recipe] = pages.Page(pages.ROOT / "docs/reference/operation/meter-certificates.md").blocks()
    subprocess.run(["bash", "-ec", recipe.text], cwd=tmp_path, check=True, capture_output=True)
    chain = MeterIdentity.load(tmp_path / "meter").chain
    found = verify_device(chain, chain[-1], manufactured_at_s=valid_from_s(chain))
    assert found.serial == "1ACM0012345678"
    assert found.manufacturer.startswith("acme-metering-gmbh-")


def test_a_description_has_the_ids_of_the_standard_beside_our_own(meter):
    high = with_s(meter, high=True).certificate
    shown = describe(high)
    label = sha256(high).hexdigest()[:40]
    assert shown.standard_lfdi == label != shown.lfdi
    assert int(shown.standard_sfdi) // 10 == int(label[:9], 16)
    assert sum(map(int, shown.standard_sfdi)) % 10 == 0


def test_certificates_with_the_serial_number_0_are_read_and_written_unchanged(tmp_path):
    chain = make_meter(tmp_path / "meter", [ROOT._replace(serial="00"), LEAF._replace(serial="02")]).chain
    assert describe(chain[-1]).serial_number == "0"
    assert to_pem(load_pem(tmp_path / "meter" / "0.pem")) in (tmp_path / "meter" / "0.pem").read_bytes()
    assert verify(chain).manufacturer == verify_root(chain[-1])
    with pytest.raises(IdentityRejected, match="serial number: must be positive"):
        verify_root(chain[-1], is_rules_5=True)


def test_a_null_parameter_of_the_signature_algorithm_is_named(meter):
    def sequence(content):
        return b"\x30\x82" + len(content).to_bytes(2) + content

    with_null = bytes.fromhex("300c06082a8648ce3d0403020500")
    tbs, _, signature = der.read(meter.chain[-1]).parts()
    root = sequence(
        sequence(tbs.content.replace(ECDSA_WITH_SHA256, with_null)) + with_null + signature.encoded
    )
    with pytest.raises(IdentityRejected, match="without the NULL parameter"):
        verify([*meter.chain[:-1], root])
