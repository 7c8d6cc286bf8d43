"""The page on which a treasurer downloads a backup, and prints and confirms its recovery code."""

import re
from contextlib import suppress

from flask import Blueprint, abort, redirect, render_template, request, send_file, url_for
from flask.typing import ResponseReturnValue

from identity.backups.encryption import BackupKeyError
from identity.backups.recovery_code import RecoveryCode
from market.billing.bills.key import BillingError
from market.office.administration.backup_download import backup_to_download, code_to_print, offers_download
from market.office.customers.lookup import customers_in_file
from market.portal.context import the_author, the_portal
from market.portal.people.access import may_open
from market.portal.people.passwords import require_password

bp = Blueprint("backup", __name__)


@bp.get("/office/backup")
def show() -> ResponseReturnValue:
    """Show the form that downloads a backup."""
    return _page() if can_download_backup() else abort(404)


@bp.post("/office/backup")
def download() -> ResponseReturnValue:
    """Return a new backup, if `password` is right. That of a damaged market also needs `anyway`."""
    portal = the_portal()
    if not can_download_backup():
        abort(404)
    require_password()
    try:
        with backup_to_download(portal.town, portal.records, the_author()) as taken:
            if taken.damage and "anyway" not in request.form:
                return _page(damage=taken.damage), 409
            content = taken.file.open("rb")  # it stays readable after it is deleted; the answer closes it
    except BillingError as error:
        return _page(problem=error), 503
    name = f"{_community_name()}-{portal.today()}.tar.gz.age"
    answer = send_file(content, "application/octet-stream", as_attachment=True, download_name=name)
    answer.headers["Cache-Control"] = "no-store"
    return answer


@bp.post("/office/backup/code")
def show_code() -> ResponseReturnValue:
    """Show the recovery code for printing, if `password` is right."""
    portal = the_portal()
    if not can_download_backup():
        abort(404)
    require_password()
    try:
        code = code_to_print(portal.town, portal.records, the_author())
    except BackupKeyError as error:
        return _page(problem=error, asks_for_code=True), 409
    page = render_template("backup_code.html", code=code, community=_community_name())
    return page, {"Cache-Control": "no-store"}


@bp.post("/office/backup/confirm")
def confirm_code() -> ResponseReturnValue:
    """Record that the treasurer has the recovery code, if `code` is right."""
    if not can_download_backup():
        abort(404)
    try:
        RecoveryCode(the_portal().town.keys).confirm(request.form.get("code", ""))
    except BackupKeyError as error:
        return _page(mistake=error, asks_for_code=True), 422, {"Cache-Control": "no-store"}
    return redirect(url_for(".show", confirmed=1), 303)


def _page(**values: object) -> str:
    state = RecoveryCode(the_portal().town.keys).state()
    return render_template("backup.html", is_confirmed=state is not None and state.is_confirmed, **values)


@bp.app_template_global()
def can_download_backup() -> bool:
    """Tell whether the signed-in person may download a backup."""
    return may_open("office.backup.download") and offers_download(the_portal().town)


def _community_name() -> str:
    with suppress(BillingError):  # a damaged file must not prevent a backup
        if written := customers_in_file(the_portal().town):
            return "-".join(re.findall(r"\w+", written.utility.name)) or "backup"
    return "backup"
