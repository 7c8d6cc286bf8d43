"""Readings: staff hand in a meter file, and see which meters are silent and which files were left out."""

from functools import partial
from typing import Final

import msgspec
from flask import Blueprint, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from market.office.changes.change_log import log_action, log_readings, log_upload
from market.portal.console.words import ConsoleError
from market.portal.context import Portal, the_author, the_portal
from market.portal.language import gettext
from market.portal.office.split import import_split
from market.portal.office.split_upload import clerks_word
from market.portal.office.uploads import LARGEST_MB, Upload, uploaded
from market.portal.people.access import may_open
from market.portal.responses import PageResponse, show
from market.readings.file_import import ImportedFile
from market.readings.file_questions import UploadAnswers
from market.readings.held import unread_files
from market.readings.inbox import dismiss_note, file_notes, hand_in
from market.readings.notes import MAX_MESSAGES
from market.readings.provisional import ProvisionalDays, provisional_days
from market.readings.replacing import ClerksWord, digest_of
from market.readings.silent_meters import SilentMeter, silent_meters
from market.storage.records.change_log import ChangeSubject
from wattloom.messages import Message

bp = Blueprint("readings", __name__)

SHOWN_NOTES: Final = 20


class NotedFile(msgspec.Struct, frozen=True, kw_only=True):
    """A meter file that was refused, partly used, or has warnings; only staff see the messages."""

    name: str
    is_refused: bool
    sentences: list[str]


class ReadingsPage(msgspec.Struct, frozen=True, kw_only=True):
    """Silent meters, and the newest of the files with notes.

    Fields
    ------
    estimate_after_days : how long readings are awaited; None if the market does not estimate
    provisional, waits_for_final : the homes whose readings are not final, and whether their invoices wait
    """

    silent: list[SilentMeter]
    files: list[NotedFile]
    files_with_notes: int
    estimate_after_days: int | None
    provisional: list[ProvisionalDays]
    waits_for_final: bool


@bp.get("/office/readings", endpoint="show")
@bp.get("/office/readings.json", endpoint="as_json")
def readings() -> PageResponse[ReadingsPage]:
    """Show the meters that send no readings, and the notes on meter files."""
    figures, messages = _figures()
    return show("readings.html", figures, file_messages=messages, largest_mb=LARGEST_MB)


@bp.post("/office/readings")
def take() -> ResponseReturnValue:
    """Import a meter file."""
    if the_portal().town.settings.is_official:
        return import_split()
    upload = uploaded()
    taken = import_upload(upload, _answers(), clerks_word())
    said = [*taken.left_out, *taken.warnings][:MAX_MESSAGES]
    figures, messages = _figures()
    page = render_template(
        "readings.html",
        figures=figures,
        file_messages=messages,
        largest_mb=LARGEST_MB,
        upload=upload,
        taken=taken,
        said=said,
        changed_days=[the_portal().local(start_s).date() for start_s in sorted(taken.days)],
    )
    return page, 200 if taken.is_taken or taken.to_confirm else 422


bp.add_app_template_global(digest_of, "digest_of_changes")


def _answers() -> UploadAnswers:
    """Return the answers that the form gives to earlier questions about its file."""
    try:
        return msgspec.convert(request.form.to_dict(), UploadAnswers)
    except msgspec.ValidationError:
        raise ConsoleError(gettext("Choose one of the answers.")) from None


@bp.app_template_global()
def question_about(field: str) -> str:
    """Return the question that a field of `UploadAnswers` answers."""
    questions = {
        "time_zone": gettext("The file names no usable time zone. Which one do its times have?"),
        "label": gettext("Do the file's times name the start or the end of their intervals?"),
        "unit": gettext("Which unit do the file's values have?"),
        "dates": gettext("In which order do the file's dates have the day and the month?"),
        "direction": gettext("What do the values measure? The answer counts for all meters in the file."),
    }
    return questions[field]


@bp.app_template_global()
def answer_name(field: str, value: str) -> str:
    """Return the label of a possible answer to a question about a meter file."""
    names = {
        ("time_zone", "UTC"): gettext("The times are in UTC"),
        ("label", "start"): gettext("A time is the start of its interval"),
        ("label", "end"): gettext("A time is the end of its interval"),
        ("unit", "kWh"): gettext("Energy in kWh"),
        ("unit", "Wh"): gettext("Energy in Wh"),
        ("unit", "kW"): gettext("Mean power in kW"),
        ("unit", "W"): gettext("Mean power in W"),
        ("dates", "day-first"): gettext("The day comes first: 05/01 is 5 January"),
        ("dates", "month-first"): gettext("The month comes first: 05/01 is 1 May"),
        ("direction", "use"): gettext("The home has used this energy"),
        ("direction", "generation"): gettext("The home has generated this energy"),
        ("direction", "net"): gettext("Positive values were drawn from the grid, and negative ones fed in"),
    }
    if (field, value) in names:
        return names[field, value]
    if value.startswith(("+", "-")):
        return gettext("The times are in UTC%(offset)s all year", offset=value)
    return gettext("The times are local times of %(zone)s", zone=value)


def import_upload(upload: Upload, answers: UploadAnswers, word: ClerksWord) -> ImportedFile:
    """Import a meter file, and log that the request's author has handed it in."""
    portal = the_portal()
    announce = partial(log_upload, portal.records, the_author(), len(upload.data))
    clock_s = int(portal.now_s())
    taken = hand_in(
        portal.town,
        portal.records,
        upload.name,
        upload.data,
        answers=answers,
        word=word,
        clock_s=clock_s,
        announce=announce,
    )
    if (taken.understood or taken.unknown_meters) and not taken.to_confirm:  # it was read, or is kept
        log_readings(
            portal.records, the_author(), upload.name, taken.homes, len(taken.days), answers.given.values()
        )
    return taken


@bp.post("/office/readings/dismiss")
def dismiss() -> ResponseReturnValue:
    """Remove the note on a meter file; what was left out of the file is then never imported."""
    portal = the_portal()
    portal.records.require_writable()
    if dismiss_note(portal.town, request.form.get("name", ""), is_refused="is_refused" in request.form):
        # The entry is never erased, so it leaves out the file's name, which may be a meter's ID.
        log_action(portal.records, the_author(), ChangeSubject.READINGS, "", {}, {"action": "dismissed"})
    return redirect(url_for(".show"), 303)


def _figures() -> tuple[ReadingsPage, list[list[Message]]]:
    """Return the page's figures, and the messages about each of its files."""
    portal = the_portal()
    notes, noted = file_notes(portal.town, SHOWN_NOTES)
    rules = portal.town.settings.readings
    sees_notes = may_open("office.readings.take")  # a note may quote a home's values
    silent, provisional = _lacking_readings(portal)
    figures = ReadingsPage(
        silent=silent,
        files=[
            NotedFile(
                name=each.path.stem,
                is_refused=each.is_refused,
                sentences=each.sentences if sees_notes else [],
            )
            for each in notes
        ],
        files_with_notes=noted,
        estimate_after_days=rules.estimate_after_days if rules.estimate else None,
        provisional=provisional,
        waits_for_final=rules.wait_for_final,
    )
    return figures, [each.content.messages if sees_notes else [] for each in notes]


def _lacking_readings(portal: Portal) -> tuple[list[SilentMeter], list[ProvisionalDays]]:
    """Return the silent and the provisional meters. A large market searches again only after a change."""
    town, records, today = portal.town, portal.records, portal.today()

    def search() -> tuple[list[SilentMeter], list[ProvisionalDays]]:
        return silent_meters(town, records, today), provisional_days(town, records, today)

    portal.by_size.homes(records)
    changes = records.reading_changes(before_s=portal.slots_of(today).start)
    inputs = today, changes, records.held_days(), unread_files(town, records)
    return portal.by_size.of_homes("lacking readings", inputs, search)
