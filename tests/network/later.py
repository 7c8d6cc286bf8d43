"""A gateway as a later release would run it: its answers and events have more than this release knows."""

import json
from dataclasses import replace

from network.engine import Engine
from network.gateway import service
from network.wire.gateway_pb2 import EventsResponse

FIELD = "of_later_rules"


def with_field(data):
    """Add a field to a record, or to each record of a page."""
    tree = json.loads(data)
    for record in tree.get("items", [tree]) if isinstance(tree, dict) else ():
        record[FIELD] = [{"wh": 1}]
    return json.dumps(tree, sort_keys=True, separators=(",", ":")).encode()


def widen_answers(monkeypatch, *functions):
    """Let the gateways of this process add a field to the answers of some queries, or of all."""
    admit = Engine.admit_query

    def widened(engine, raw, **options):
        question = admit(engine, raw, **options)

        def run():
            data, height = question.run()
            return with_field(data), height

        is_meant = not functions or any(each.encode() in raw for each in functions)
        return replace(question, run=run) if is_meant else question

    monkeypatch.setattr(Engine, "admit_query", widened)


def widen_events(monkeypatch):
    """Let them add a field to each event, and end each block with an event of a new name."""
    events = service._events

    def widened(height, record, wanted, home):
        for event in events(height, record, wanted, home):
            event.payload = with_field(event.payload)
            if not event.is_last or wanted.name:
                yield event
                continue
            new = EventsResponse.FromString(event.SerializeToString())
            event.is_last, new.name, new.payload, new.sequence = False, FIELD, b"[1]", len(record.events)
            yield from (event, new)

    monkeypatch.setattr(service, "_events", widened)
