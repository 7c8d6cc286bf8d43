"""Records that release 0.9.0 stored with a sentence, and without a kind, keep their meaning."""

import json
from contextlib import closing
from pathlib import Path

import pytest
from alembic import command
from sqlalchemy import text

from market.billing.invoicing.off_ledger_days import OUTSIDE
from market.office.issuing_limit import OWN_PROPOSAL
from market.storage import records as package
from market.storage.agenda import Duty, Event, NoteKind
from market.storage.countries import EXAMPLE_SOURCE
from market.storage.records import Records
from wattloom.databases import Database

FELL_OUT = "fell out by withdrawing, or because the hosted agent could not act for them: ann"
NEXT_WAITS = f"the session waits until the failed one has ended; {FELL_OUT}"
MISSED = "did not join the joint session, which was open from 13:00 to 13:30"
NOTES = [
    (Duty.SLOT, "it was too late", NoteKind.ONLY_LATE, ""),
    (Duty.SLOT, "it was too late; before that: the disk is full", NoteKind.OTHER, ""),
    (Duty.SESSION, f"it was too late; before that: {NEXT_WAITS}", NoteKind.ONLY_LATE, FELL_OUT),
    (Duty.SESSION, NEXT_WAITS, NoteKind.AWAITS_SESSION, FELL_OUT),
    (Duty.SESSION, "the session waits until the joint session opens at 13:00", NoteKind.AWAITS_SESSION, ""),
    (Duty.SESSION, "no prices yet; the session waits until 17:00", NoteKind.AWAITS_PRICES, ""),
    (Duty.SESSION, "no session: the members allow no price above 70 nano per Wh", NoteKind.PRICE_CAP, "70"),
    (Duty.SESSION, f"3 homes plan; {MISSED}", NoteKind.MISSED_JOINT_SESSION, MISSED),
    (Duty.SESSION, f"3 homes plan; {FELL_OUT}; {MISSED}", NoteKind.HOMES_LEFT_OUT, f"{FELL_OUT}; {MISSED}"),
    (Duty.SESSION, "3 homes plan", NoteKind.OTHER, ""),
    (Duty.INVOICES, "are being written", NoteKind.UNDER_WAY, ""),
    (Duty.INVOICES, "no invoices: there is no customers.yaml", NoteKind.NO_INVOICES, ""),
    (Duty.INVOICES, "no invoices: nothing is new", NoteKind.NO_INVOICES, ""),
]


def upgraded(folder, statement, rows):
    """Fill a database in the format of release 0.9.0, and open it with today's code."""
    url = f"sqlite:///{folder / 'records.db'}"
    migrations = Path(package.__file__).with_name("migrations")
    with closing(Database(url, migrations=migrations)) as database, database.writing() as connection:
        command.upgrade(database.alembic_config(connection), "0019")
        connection.execute(text(statement), rows)
    return closing(Records(url))


def test_the_journals_notes_get_their_kinds(tmp_path):
    rows = [{"at_s": at_s, "duty": int(duty), "note": note} for at_s, (duty, note, *_) in enumerate(NOTES)]
    with upgraded(tmp_path, "INSERT INTO journal VALUES (:at_s, :duty, 0, 'done', :note)", rows) as records:
        for at_s, (duty, note, kind, detail) in enumerate(NOTES):
            event = Event(at_s, duty, 0, at_s)
            assert records.entry_of(event).note == note
            assert records.kind_of(event) == (kind, detail)


@pytest.mark.parametrize(
    ("problem", "can_be_settled"),
    [
        ("the market does not invoice this month; write a charge or credit, and mark this as settled", True),
        ("2024-06-03: readings are missing", False),
    ],
)
def test_an_unknown_late_amount_can_be_settled_as_before(tmp_path, problem, can_be_settled):
    stored = {"home": "ann", "month": "2024-06-01", "state": "waiting", "amounts": None, "problem": problem}
    statement = "INSERT INTO late_corrections VALUES ('2024-06-01', 'ann', 'waiting', :correction)"
    with upgraded(tmp_path, statement, {"correction": json.dumps(stored).encode()}) as records:
        [correction] = records.open_corrections()
        assert correction.can_be_settled is can_be_settled


def test_texts_that_are_part_of_a_stored_format_keep_their_words():
    """Proposals, tariff files and issued invoices have no other mark than these."""
    assert OWN_PROPOSAL == "The market has fitted the limit of its own ledger to its homes' credit."
    assert EXAMPLE_SOURCE == "an example; put your own prices here"
    assert OUTSIDE == "Trades on days outside your contract"
