"""What the console and a family's page show of a private trade in `private_street`."""

import re
from base64 import b64decode
from unittest.mock import patch

from market.holds.errors import HoldNodeUnusable
from market.portal.console.ledger import index_blocks
from market.service.meters.simulated import simulated_folder
from market.smart_meter.running import open_meter
from market.users.user_accounts import Role
from tests.market.portal.support import signed_in


def auditor_of(street):
    portal, app = street.apps[0]
    return signed_in(app, portal, Role.AUDITOR)


def escrow_totals(auditor):
    """Return the count and the amount of each total that is not empty."""
    assert "SPB" in auditor.get("/console/escrow").text
    figures = auditor.get("/console/escrow.json").json
    totals = {"paid": figures["paid"], **figures["holds"]}
    return {name: (each["count"], each["amount_nano"]) for name, each in totals.items() if each["count"]}


def check_settlement_names_no_meter(street, auditor, buyer):
    """Check that no page or JSON has a tree or a receipt together with a meter or a home."""
    portal, _ = street.apps[0]
    index_blocks(portal)
    [entry] = auditor.get("/console/escrow.json").json["settlements"]
    settlement = f"/console/blocks/{entry['height']}/{entry['place']}"
    receipt = auditor.get(f"{settlement}.json").json["arguments"]["receipt"]
    meters = portal.records.certified_meters()
    anonymous = {receipt["subject"], receipt["public_key"], b64decode(receipt["public_key"]).hex()}
    for each in meters:
        with open_meter(simulated_folder(portal.town, each.lfdi)) as meter:
            anonymous.update(meter.roots(receipt["epoch"]))
    assert receipt["root"] in anonymous
    drawn = auditor.get("/console/escrow.json").json["key_path"]
    root, *steps = drawn["steps"]
    assert (root["hash"], drawn["index"], drawn["is_verified"]) == (receipt["root"], receipt["index"], True)
    assert [step["beside"] for step in reversed(steps)] == [b64decode(it).hex() for it in receipt["path"]]
    assert f">{receipt['root'][:6]}</code>" in auditor.get("/console/escrow").text
    names = {name for each in meters for name in (each.lfdi, each.serial)}
    names |= {it.town.party(each.home) for it, _ in street.apps for each in it.records.households()}

    paths = {f"/console/{page}" for page in ("escrow", "blocks", "contracts", "explorer", "session")}
    for each in portal.views.search.entries(most=10_000):
        if each.function.startswith(("existence:", "escrow:", "registry:enrol", "registry:install")):
            block = f"/console/blocks/{each.height}"
            paths |= {block} if each.place is None else {block, f"{block}/{each.place}"}
    with_trees = set()
    for path in paths:
        for text in (auditor.get(path).text, auditor.get(f"{path}.json").text):
            if any(each in text for each in anonymous):
                with_trees.add(path)
                assert [each for each in names if each in text] == [], path
    assert with_trees > {settlement}, "the trees' publication was looked at too"

    with patch("market.portal.console.escrow.hold_database", side_effect=HoldNodeUnusable("is lost")):
        page = auditor.get("/console/escrow").text
    assert "Paid for energy" in page
    assert "cannot be read" in page
    assert "Held now" not in page

    family = street.family(buyer).browser
    page, answer = family.get("/home/meter").text, family.get("/home/meter.json")
    assert [each for each in anonymous if each in page + answer.text] == []
    assert [each["name"] for each in answer.json["chain"]["links"]] == [
        f"north-{buyer}",
        "example-meters factory",
        "example-meters root",
    ]
    running = answer.json["existence"]["epochs"][0]
    assert (running["state"], running["published"], running["is_running"]) == ("published", len(meters), True)
    assert "Certified: all requested certificates" in page
    assert f"one of {2 ** len(receipt['path'])} keys" in page

    shown = re.sub(
        r'<details class="binary">.*?</details>', "", auditor.get(settlement).text, flags=re.DOTALL
    )
    assert re.search(r">amount</dt><dd>\s*0\.055 EUR", shown)
    assert receipt["signature"] not in shown
