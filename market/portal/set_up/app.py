"""The web application of the set-up page. Only the person who has its link can use it, and only once."""

import secrets
import socket
from datetime import UTC, date, datetime
from pathlib import Path

import uvicorn
from flask import Blueprint, Flask, redirect, render_template, request
from flask.typing import ResponseReturnValue

from identity.backups.encryption import BackupKeyError
from identity.backups.recovery_code import RecoveryCode
from market.billing.bank.swiss import FRANCS
from market.billing.customers import Language
from market.billing.vat import TREATMENTS
from market.billing.wording import SWITZERLAND, Wording
from market.office.cells import BadCells
from market.portal.app import LONGEST_FORM
from market.portal.asgi import Message, Receive, Send, show_page
from market.portal.cross_site import keep_other_sites_out
from market.portal.language import IN_FRANCS, PORTAL, gettext, language, translated
from market.portal.office.price_words import faults_of
from market.portal.set_up.community import KINDS, create_community
from market.storage.folder import Town
from wattloom.errors import WattloomError
from wattloom.processes import StoppableThreads


class SetUp:
    """The set-up page of one folder. `path` is its secret address; `is_done` says that it has closed."""

    def __init__(self, folder: Path, *, ledger_address: str) -> None:
        self.path = f"/set-up/{secrets.token_urlsafe(24)}"
        self.is_done = False
        self._folder = folder
        self._community: str | None = None  # its name, once it exists
        self._ledger_address = ledger_address
        self.app = app = Flask(__name__, static_folder=PORTAL / "static")
        app.config.update(TRUSTED_HOSTS=["localhost", "127.0.0.1"], MAX_CONTENT_LENGTH=LONGEST_FORM)
        app.jinja_env.trim_blocks = app.jinja_env.lstrip_blocks = True
        app.jinja_env.globals.update(_=gettext, language=language)
        for name, parent in (("portal", PORTAL), ("office", PORTAL / "office")):  # for their templates
            app.register_blueprint(Blueprint(name, __name__, template_folder=parent / "templates"))
        app.extensions[IN_FRANCS] = _is_in_francs
        keep_other_sites_out(app)
        app.add_url_rule("/", "today.start", self._page)  # the header of every page links to this endpoint
        app.add_url_rule("/<path:_rest>", "page", self._page, methods=["GET", "POST"])

    def serve(self, listener: socket.socket) -> None:
        """Serve the page until the set-up has ended. The socket stays open, so the portal can take over."""
        with StoppableThreads(1) as thread:  # so a form that is sent twice is handled in turn

            async def answer(scope: Message, receive: Receive, send: Send) -> None:
                await show_page(self.app, thread, scope, receive, send)
                server.should_exit |= self.is_done

            config = uvicorn.Config(
                answer, lifespan="off", ws="none", log_level="warning", server_header=False
            )
            server = uvicorn.Server(config)
            server.run([listener.dup()])

    def _page(self, _rest: str = "") -> ResponseReturnValue:
        if self.is_done:
            return _closed()
        if not secrets.compare_digest(request.path.encode(), self.path.encode()):
            return render_template("set_up_notice.html", is_done=False), 404
        if self._community is not None:
            return self._code_page()
        if (kind := KINDS.get(request.args.get("kind", ""))) is None:
            return render_template("set_up_country.html", folder=self._folder.resolve())
        faults = dict[str, str]()
        problem = ""
        if request.method == "POST":
            try:
                create_community(self._folder, kind, request.form, ledger_address=self._ledger_address)
            except BadCells as bad:
                faults = faults_of(bad)
            except (WattloomError, OSError) as error:
                problem = translated(error)
            else:
                self._community = request.form.get("name", "")
                return redirect(self.path, 303)
        wording = Wording(Language(language()), "", SWITZERLAND if _is_in_francs() else "")
        page = render_template(
            "set_up_community.html",
            kind=kind,
            cells={"first": str(date(datetime.now(UTC).year - 1, 1, 1))} | request.form.to_dict(),
            vat_options={name: wording.say(TREATMENTS[name].label) for name in kind.vat_treatments},
            faults=faults,
            problem=problem,
        )
        return page, 422 if faults or problem else 200

    def _code_page(self) -> ResponseReturnValue:
        """Show the new market's recovery code, and then ask for it on a page that does not show it."""
        recovery = RecoveryCode(Town(self._folder).keys)
        uncached = {"Cache-Control": "no-store"}
        if request.args.get("step") != "confirm":
            return render_template(
                "set_up_code.html", code=recovery.show(), community=self._community
            ), uncached
        if request.method != "POST":
            return render_template("set_up_code.html", mistake="")
        if "later" not in request.form:
            try:
                recovery.confirm(request.form.get("code", ""))
            except BackupKeyError as mistake:
                return render_template("set_up_code.html", mistake=translated(mistake)), 422, uncached
        self.is_done = True
        return _closed()


def _is_in_francs() -> bool:
    kind = KINDS.get(request.args.get("kind", ""))
    return kind is not None and kind.country.currency == FRANCS


def _closed() -> ResponseReturnValue:
    """Say that the market is starting, and send the browser on to the portal, which takes over the port."""
    return render_template("set_up_notice.html", is_done=True), {"Refresh": "2; url=/sign-in"}
