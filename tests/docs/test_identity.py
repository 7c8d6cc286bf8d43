"""The pages of the identity service against the code: metrics, codes, settings and limits are real ones."""

import re

import msgspec

from identity.service.errors import ServiceRefusal
from identity.service.folder import LedgerSettings, Settings
from identity.service.issuance import MAX_WAITING
from identity.service.nonces import VALID_FOR_S
from identity.service.revocation import REFRESHED_AFTER_S
from identity.service.revocation import VALID_FOR_S as CRL_VALID_FOR_S
from identity.service.service import MAX_REQUEST_BYTES, Limits, Metrics
from network.identity_commands import GRACE_S
from tests.docs.pages import ROOT, Page

GUIDE = Page(ROOT / "docs/how-to/operator/identity.md").text
TEXT = Page(ROOT / "docs/reference/operation/identity-operations.md").text


def section(heading):
    return TEXT.partition(f"## {heading}\n")[2].partition("\n## ")[0]


def test_every_metric_is_explained_and_no_other():
    families = Metrics(waiting=lambda: 0, unpublished=lambda: 0).registry.collect()
    real = {f"{each.name}_total" if each.type == "counter" else each.name for each in families}
    explained = set(re.findall(r"^\| `(\w+)` \|", section("Monitor the service"), re.MULTILINE))
    assert explained == {name for name in real if name.startswith("wattloom_")}


def test_every_refusal_has_advice():
    advised = set(re.findall(r"`([A-Z_]+)`", section("Errors")))
    assert {each.code for each in ServiceRefusal.__subclasses__()} <= advised


def test_every_setting_is_explained_with_its_usual_value():
    usual = msgspec.structs.asdict(Settings())
    rows = re.findall(r"^\| (`.*?`) \| (.*?) \|", section("Settings"), re.MULTILINE)
    explained = {
        name: value
        for names, values in rows
        for name, value in zip(re.findall(r"\w+", names), values.replace("`", "").split(", "), strict=True)
    }
    numbers = {"calls_per_second": "20"}
    assert explained == {
        name: numbers.get(name, "none" if value is None else str(value)) for name, value in usual.items()
    }
    for field in msgspec.structs.fields(LedgerSettings):
        assert f"`{field.name}`" in section("Settings")


def test_stated_limits_are_the_real_ones():
    assert f"At most {MAX_WAITING} requests for certificates can be queued" in TEXT
    assert f"At most {Limits().idle_calls:,} open calls can be waiting" in TEXT
    assert f"A request may be at most {MAX_REQUEST_BYTES // 1024} KiB" in TEXT
    assert f"good for one call within {VALID_FOR_S} seconds" in GUIDE
    assert f"an entry may wait for its announcement ({GRACE_S} s)" in GUIDE
    # "24 hours", "after an\nhour"
    assert CRL_VALID_FOR_S == 24 * 3_600
    assert REFRESHED_AFTER_S == 3_600
