"""Passkeys without a browser. The device's messages are those of Web Authentication, level 3, section 6."""

import hashlib
import json
import os

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from webauthn.helpers import bytes_to_base64url, encode_cbor

from tests.market.portal.conftest import PASSWORD

SITE = hashlib.sha256(b"localhost").digest()
VERIFIED, WITH_KEY = 0x05, 0x40


class Device:
    """An authenticator that does not count its uses, like those that keep passkeys in a cloud."""

    def __init__(self):
        self._key, self._id = ec.generate_private_key(ec.SECP256R1()), os.urandom(16)
        self.id = bytes_to_base64url(self._id)

    def register(self, browser):
        asked = browser.post("/account/passkeys/begin", data={"password": PASSWORD}).json
        point = self._key.public_key().public_numbers()
        key = encode_cbor({1: 2, 3: -7, -1: 1, -2: point.x.to_bytes(32), -3: point.y.to_bytes(32)})
        data = (
            SITE + bytes([VERIFIED | WITH_KEY]) + bytes(4 + 16) + len(self._id).to_bytes(2) + self._id + key
        )
        answer = self._answer(
            clientDataJSON=client_data("create", asked),
            attestationObject=encode_cbor({"fmt": "none", "attStmt": {}, "authData": data}),
        )
        return browser.post("/account/passkeys", data={"password": PASSWORD, "answer": answer}).status_code

    def sign(self, browser):
        client = client_data("get", browser.post("/sign-in/passkey/begin").json)
        data = SITE + bytes([VERIFIED]) + bytes(4)
        signature = self._key.sign(data + hashlib.sha256(client).digest(), ec.ECDSA(hashes.SHA256()))
        return self._answer(clientDataJSON=client, authenticatorData=data, signature=signature)

    def send(self, browser, answer):
        return browser.post(f"/sign-in/passkey?id={self.id}", data=answer).status_code

    def _answer(self, **parts):
        response = {name: bytes_to_base64url(part) for name, part in parts.items()}
        return json.dumps({"id": self.id, "rawId": self.id, "type": "public-key", "response": response})


def client_data(kind, asked):
    told = {"type": f"webauthn.{kind}", "challenge": asked["challenge"], "origin": "http://localhost"}
    return json.dumps(told).encode()


@pytest.fixture
def owner(sign_in):
    return sign_in("home0001")


@pytest.fixture
def device(owner):
    device = Device()
    assert device.register(owner) == 200
    return device


def test_removing_a_passkey_signs_its_device_out_and_not_the_owner(device, owner, browser):
    assert device.send(browser, device.sign(browser)) == 200
    owner.post("/account/passkeys/remove", data={"credential_id": "another", "password": PASSWORD})
    assert browser.get("/account.json").status_code == 200
    owner.post("/account/passkeys/remove", data={"credential_id": device.id, "password": PASSWORD})
    assert [each.get("/account.json").status_code for each in (browser, owner)] == [401, 200]


def test_a_copied_cookie_cannot_sign_the_owner_out_and_stay(device, owner, browser):
    browser.set_cookie("session", owner.get_cookie("session").value)
    form = {"credential_id": device.id}
    assert browser.post("/account/passkeys/remove", data=form | {"password": "wrong"}).status_code == 403
    assert browser.post("/account/passkeys/remove", data=form).status_code == 403
    assert len(owner.get("/account.json").json["passkeys"]) == 1
    assert browser.get_cookie("device") is None


def test_an_answer_signs_in_once_and_what_is_no_answer_is_refused(device, owner, browser, app):
    answer, copy = device.sign(browser), app.test_client()
    copy.set_cookie("session", browser.get_cookie("session").value)
    assert [device.send(each, answer) for each in (browser, copy)] == [200, 401]
    device.sign(copy)
    assert device.send(copy, "[" * 5_000) == 401
    assert device.register(owner) == 400
