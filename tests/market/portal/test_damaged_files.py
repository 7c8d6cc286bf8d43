"""The portal passes over a damaged small file, or names it."""

import json

import pytest

from identity import files
from market.agents import pairing
from market.portal.app import create_app
from market.storage.folder import PAIRING
from tests.market.portal.customer_forms import town  # noqa: F401 - a fixture
from tests.market.portal.paired_computer import Computer, code_of
from wattloom.errors import WattloomError


@pytest.mark.parametrize(("field", "damage"), [("code_sha256", "ä".encode()), ("public_key", b"xyz")])
def test_a_damaged_pairing_has_ended(app, portal, sign_in, field, damage):
    family = sign_in("ann")
    code, file = code_of(family), portal.town.keys / "ann" / PAIRING
    text = json.dumps(json.loads(file.read_bytes()) | {"is_ready": True, field: "DAMAGE"})
    file.write_bytes(text.encode().replace(b"DAMAGE", damage))
    computer = Computer(app, "ann")
    assert [computer.pair(code).status_code, computer.call(pairing.START).status_code] == [403, 403]
    assert family.get("/home/agent").status_code == 200


@pytest.mark.parametrize("left", [b"", b"k"])
def test_no_session_is_signed_with_what_is_left_of_a_key(portal, left):
    files.replace(portal.town.keys / "portal.key", left, mode=files.PRIVATE)
    with pytest.raises(WattloomError, match=r"portal\.key: is damaged; delete"):
        create_app(portal)
