import stat

import pytest
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from identity.certificates import Authority
from identity.credentials import ClientIdentity, MeterIdentity, SigningKey, load_pem, to_pem
from identity.digests import client_id
from identity.errors import KeyFileError

from .flaws import NOW_S, P384_KEY


def test_a_saved_client_is_the_same_client(tmp_path, client):
    client.save(tmp_path / "c")
    loaded = ClientIdentity.load(tmp_path / "c")
    assert (loaded.client_id, loaded.chain) == (client.client_id, client.chain)
    client.public_key.verify(loaded.sign(b"m"), b"m")


def test_a_saved_authority_still_issues(tmp_path, organisation):
    organisation.save(tmp_path / "ca", password="secret")
    loaded = Authority.load(tmp_path / "ca", password="secret")
    issued = loaded.issue_client("home-2", role="participant", not_before_s=NOW_S)
    assert issued.chain[1:] == organisation.chain


def test_a_saved_meter_keeps_its_handle(tmp_path, organisation):
    meter = organisation.issue_intermediate("Meters", not_before_s=NOW_S).issue_meter(
        "m-1", manufactured_at_s=NOW_S
    )
    meter.save(tmp_path)
    assert MeterIdentity.load(tmp_path).lfdi == meter.lfdi


def test_the_key_is_private_and_the_certificate_is_not(tmp_path, client):
    client.save(tmp_path / "c")
    modes = {path.name: stat.S_IMODE(path.stat().st_mode) for path in (tmp_path / "c").iterdir()}
    assert modes == {"client.key": 0o600, "client.pem": 0o644}


def test_saving_over_anything_leaves_it_as_it_was(tmp_path, client):
    (tmp_path / "client.pem").write_text("mine")
    with pytest.raises(KeyFileError, match="exists already"):
        client.save(tmp_path)
    assert [path.name for path in tmp_path.iterdir()] == ["client.pem"]


def test_a_certificate_of_another_key_is_not_loaded(tmp_path, organisation, client):
    other = organisation.issue_client("home-1", role="participant", not_before_s=NOW_S)
    client.save(tmp_path / "a")
    other.save(tmp_path / "b")
    (tmp_path / "b" / "client.pem").replace(tmp_path / "a" / "client.pem")
    with pytest.raises(KeyFileError, match="not the certificate of"):
        ClientIdentity.load(tmp_path / "a")


@pytest.mark.parametrize(
    "content", [b"", b"noise", b"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"]
)
def test_a_file_without_certificates_is_refused(tmp_path, client, content):
    client.save(tmp_path)
    (tmp_path / "client.pem").write_bytes(content)
    with pytest.raises(KeyFileError, match="no readable PEM"):
        ClientIdentity.load(tmp_path)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-be"])
def test_certificates_saved_on_windows_are_read_even_when_joined_to_others(tmp_path, client, encoding):
    first = to_pem(client.chain[:1]).decode().replace("\n", "\r\n")
    (tmp_path / "chain.pem").write_bytes(first.encode(encoding) + to_pem(client.chain[1:]))
    assert load_pem(tmp_path / "chain.pem") == client.chain


def test_a_binary_certificate_is_refused_with_the_command_that_converts_it(tmp_path, client):
    (tmp_path / "root.cer").write_bytes(client.certificate)
    with pytest.raises(KeyFileError, match="openssl x509 -inform DER"):
        load_pem(tmp_path / "root.cer")


def test_a_client_id_is_the_hash_of_its_certificate(client):
    assert client.client_id == client_id(client.certificate)


KEY = SigningKey.generate()


@pytest.mark.parametrize("password", [None, "correct horse"])
def test_a_saved_key_signs_as_before(tmp_path, password):
    path = tmp_path / "a.key"
    KEY.save(path, password=password)
    loaded = SigningKey.load(path, password=password)
    KEY.public_key.verify(loaded.sign(b"m"), b"m")


def test_a_key_file_is_for_its_owner_alone(tmp_path):
    KEY.save(tmp_path / "a.key")
    assert stat.S_IMODE((tmp_path / "a.key").stat().st_mode) == 0o600


@pytest.mark.parametrize("mode", [0o640, 0o604, 0o620, 0o644, 0o666])
def test_a_key_that_others_can_reach_is_not_loaded_and_the_remedy_is_named(tmp_path, mode):
    path = tmp_path / "a.key"
    KEY.save(path)
    path.chmod(mode)
    with pytest.raises(KeyFileError, match=f"chmod 600 {path}"):
        SigningKey.load(path)


def test_a_key_is_never_overwritten(tmp_path):
    path = tmp_path / "a.key"
    KEY.save(path)
    before = path.read_bytes()
    with pytest.raises(KeyFileError, match="exists already"):
        SigningKey.generate().save(path)
    assert path.read_bytes() == before


@pytest.mark.parametrize("password", [None, "wrong"])
def test_an_encrypted_key_needs_its_password(tmp_path, password):
    KEY.save(tmp_path / "a.key", password="right")
    assert b"ENCRYPTED" in (tmp_path / "a.key").read_bytes()
    with pytest.raises(KeyFileError, match="passphrase is wrong or missing"):
        SigningKey.load(tmp_path / "a.key", password=password)


def test_a_password_that_a_plain_key_does_not_need_is_not_looked_at():
    assert SigningKey.from_pem(KEY.to_pem(), "needless").public_key.spki == KEY.public_key.spki


@pytest.mark.parametrize(
    "pem", [b"", b"-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n", b"\xff" * 99]
)
def test_noise_is_no_key(pem):
    with pytest.raises(KeyFileError):
        SigningKey.from_pem(pem)


def test_a_key_on_another_curve_is_refused():
    pem = P384_KEY.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    with pytest.raises(KeyFileError, match="P-256"):
        SigningKey.from_pem(pem)


def test_a_private_key_does_not_show_itself(client):
    assert "PRIVATE" not in repr(KEY) + repr(client)
    assert "SigningKey" not in repr(client)
