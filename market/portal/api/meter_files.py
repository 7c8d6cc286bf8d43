"""The upload of a meter file."""

from datetime import date
from http import HTTPStatus
from typing import Annotated

import msgspec
from flask import Blueprint, Response, request
from msgspec import Meta

from market.portal.api.operations import ApiError, FieldProblem, as_json, operation
from market.portal.context import the_portal
from market.portal.office.readings import import_upload
from market.portal.office.uploads import LARGEST_MB, Upload, safe_name
from market.readings.file_import import ImportedFile, held_warning
from market.readings.file_questions import UploadAnswers
from market.readings.replacing import ClerksWord

bp = Blueprint("meter_files", __name__)


class MeterFileQuery(UploadAnswers, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The query of an upload."""

    name: Annotated[str, Meta(min_length=1, max_length=200, description="The file's name, such as may.csv.")]
    replace: Annotated[
        bool,
        Meta(description="Whether a file that was imported before replaces the readings of later files."),
    ] = False


class MeterFileResult(msgspec.Struct, frozen=True, kw_only=True):
    """What a meter file has changed.

    Fields
    ------
    understood : the format that was detected
    homes : how many homes have readings in the file
    changed_days : the days whose readings differ from those before; empty if the same file is sent again
    history_days : the days from before a home's first day, which serve its forecasts and are not billed
    netted_wh : the import that is not billed, because the tariff nets it against export of the same slot
    left_out : a sentence for each part that was not imported
    warnings : a sentence for each part that was imported, but should be checked
    """

    understood: str
    homes: int
    changed_days: list[date]
    history_days: list[date]
    netted_wh: int
    left_out: list[str]
    warnings: list[str]


@bp.before_request
def _allow_files() -> None:
    request.max_content_length = LARGEST_MB << 20


@operation(bp, "POST", "/meter-files", MeterFileResult)
def upload_meter_file(query: MeterFileQuery, body: bytes) -> Response:
    """Import the meter file in the request's body, of at most 16 MB, in any format that the console takes.

    The other parameters count where the file leaves them open; `time_zone` is a name such as Europe/Vienna.
    The status is 422 if no reading was imported. With 200, `left_out` may still name parts of the file.
    """
    answers = msgspec.convert(query.given, UploadAnswers)
    taken = import_upload(
        Upload(safe_name(query.name), body), answers, ClerksWord(replaces_later=query.replace)
    )
    if not taken.is_taken:
        raise ApiError(
            HTTPStatus.UNPROCESSABLE_ENTITY, "No reading of this file was imported.", _reasons(taken)
        )
    held = [held_warning(the_portal().town, taken.held)] if taken.held else []
    result = MeterFileResult(
        understood=taken.understood,
        homes=len(taken.homes),
        changed_days=[the_portal().local(start_s).date() for start_s in sorted(taken.days)],
        history_days=[the_portal().local(start_s).date() for start_s in sorted(taken.history_days)],
        netted_wh=taken.netted_wh,
        left_out=[str(each) for each in taken.left_out],
        warnings=[str(each) for each in (*taken.warnings, *held)],
    )
    return as_json(result)


def _reasons(refused: ImportedFile) -> list[FieldProblem]:
    """Return why a file was refused, or else the parameter that would answer its question."""
    if refused.question is None:
        return [FieldProblem("", str(each)) for each in (*refused.left_out, *refused.warnings)]
    problem, field, choices = refused.question
    return [FieldProblem(field, f"{problem}; set {field} in the query to {' or '.join(choices)}")]
