"""What the last release reads keeps its shape: its programs refuse a field or value that they do not know."""

import json

import pytest

from tests.market.home_app.harness import ROOT
from tests.releases.installations import Installation, SharedClock
from tests.releases.surface import breaks

SHAPES = """
import json, sys
from collections import defaultdict
sys.path.append(sys.argv[1])
from chaincode.api.contract import json_schema
from chaincode.installed import CONTRACTS
from reference.events import events_of
from tests.releases.surface_interfaces import _schema, contracts

found = defaultdict(set, {subject: facts for subject, facts in contracts().items() if " result" in subject})
for contract in CONTRACTS:
    for name, payload in events_of(contract):
        [schema], records = json_schema([payload])
        _schema(found, f"{contract}:{name} event", schema, records, is_input=False)
print(json.dumps({subject: sorted(facts) for subject, facts in found.items()}))
"""
"""Prints results under the newest rules as in `surface/contracts.txt`, and events, which that list lacks."""

ONLY_AFTER_CONSENT = ()
"""New fields that a utility's records get only after it has upgraded its own market.

List a field here only if it changes bills. The last release must then stop at it and ask for an upgrade,
because without the field it would call a right bill wrong.
"""


def shapes_of(source, folder):
    printed = Installation(source, SharedClock(folder)).python("-c", SHAPES, source / "tools")
    return {subject: set(facts) for subject, facts in json.loads(printed).items()}


def unreadable(old, new):
    """Yield what has changed in the results and events that were there before."""
    yield from breaks(old, new)
    known = tuple(subject + mark for subject in old for mark in ".[<")
    for subject, facts in sorted(new.items()):
        if subject in old:
            yield from (
                f"{subject}: now `{each}`" for each in facts - old[subject] if each.startswith("may be")
            )
        elif subject.startswith(known):
            yield f"{subject}: is new"


def test_results_and_events_of_the_last_release_gain_no_field_and_no_value(last_release, tmp_path):
    old = shapes_of(last_release, tmp_path)
    assert {"metering:read_bill result.amount_nano", "metering:period_changed event.slots"} <= old.keys()
    found = unreadable(old, shapes_of(ROOT, tmp_path))
    changed = [each for each in found if not each.startswith(ONLY_AFTER_CONSENT)]
    assert changed == [], "give what is new a function, record or event of its own; see CONTRIBUTING.md"


@pytest.mark.parametrize(
    ("added", "told"),
    [
        ({"a:read result.colour": {"gives string"}}, ["a:read result.colour: is new"]),
        ({"a:read result.kind": {"may be 1", "may be 2"}}, ["a:read result.kind: now `may be 2`"]),
        ({"a:read result<other>": set()}, ["a:read result<other>: is new"]),
        ({"a:read_more result": set(), "a:read_more result.colour": set(), "a:painted event": set()}, []),
    ],
)
def test_new_functions_and_events_are_free_and_new_fields_are_not(added, told):
    old = {"a:read result": {"gives object"}, "a:read result.kind": {"may be 1"}}
    assert list(unreadable(old, old | added)) == told
