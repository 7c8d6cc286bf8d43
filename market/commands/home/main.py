"""`wattloom home`: run a home's own agent on a computer at home."""

import asyncio
import getpass
import os
import sys
import threading
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final, NamedTuple

import msgspec
import typer

from identity import files
from wattloom import logs
from wattloom.form import WrongField
from wattloom.processes import STOP_S, stopping_within
from wattloom.systemd import Unit
from wattloom.terminal import AsJson, Commands, fail, is_address, require_file, show_facts, tell, warn

if TYPE_CHECKING:
    from market.home_app.folder import HomeFolder
    from market.home_app.settings import HomeSettings

app = Commands("home", help="Run a home's own agent, which plans privately and steers its devices.")

Folder = Annotated[Path, typer.Argument(help="Folder of the home's agent, such as my-home.")]

TOKEN: Final = "keys/home-assistant.token"  # noqa: S105 - a file's name


class _MarketOptions(NamedTuple):
    """The options of `init` that choose a market, or none."""

    portal: str
    code: str
    gateways: list[str]
    portal_ca: Path | None
    alone: bool

    @property
    def wants_market(self) -> bool:
        """Whether an option is given that only makes sense in a market."""
        return bool(self.portal or self.code or self.gateways or self.portal_ca)


class _DeviceOptions(NamedTuple):
    """The options of `init` that link devices; `answers` are those of --set, without the tariff's."""

    home_assistant: str
    evcc: str
    token_file: Path | None
    answers: dict[str, str]


@app.command()
def init(
    folder: Annotated[
        Path,
        typer.Argument(help="New folder for the agent, such as my-home; or its own, to pick devices anew."),
    ],
    portal: Annotated[
        str,
        typer.Option(help="URL of the utility's portal, such as https://energy.example.org. Default: asked."),
    ] = "",
    code: Annotated[
        str, typer.Option(help="Pairing code from the portal, such as 7K2M-Q9XD-41TR. Default: asked.")
    ] = "",
    home_assistant: Annotated[
        str,
        typer.Option(
            help="URL of Home Assistant, such as http://homeassistant.local:8123. Default: asked; without a "
            "terminal no devices are linked."
        ),
    ] = "",
    evcc: Annotated[
        str,
        typer.Option(
            help="URL of evcc, such as http://evcc.local:7070, to steer the battery through it instead. "
            "Default: none."
        ),
    ] = "",
    token_file: Annotated[
        Path | None,
        typer.Option(
            help="File with a long-lived access token of Home Assistant, such as token.txt. Default: asked."
        ),
    ] = None,
    answers: Annotated[
        list[str] | None,
        typer.Option(
            "--set",
            metavar="NAME=VALUE",
            help="Answer to a question about devices or tariff, such as grid=sensor.grid_power or "
            "battery.capacity_kwh=10; repeat it for each. Default: asked.",
        ),
    ] = None,
    gateway: Annotated[
        list[str] | None,
        typer.Option(
            help="Address of the ledger's gateway, such as node.example.org:7460. Default: those that the "
            "portal names."
        ),
    ] = None,
    portal_ca: Annotated[
        Path | None,
        typer.Option(help="TLS root certificate (PEM) of the portal, such as ca.pem. Default: the system's."),
    ] = None,
    page: Annotated[
        str,
        typer.Option(
            metavar="HOST:PORT",
            help="Address of the family's page, such as 0.0.0.0:8380 for the home network. Default: "
            "127.0.0.1:8380.",
        ),
    ] = "",
    ask: Annotated[
        bool | None,
        typer.Option(help="Ask for what the options leave open. Default: at a terminal."),
    ] = None,
    alone: Annotated[
        bool,
        typer.Option(
            "--alone",
            help="Run without a market, by your own tariff. It is asked, or given as with --set "
            "tariff.cents_per_kwh=32. State a peak charge with --set tariff.peak_per_kw_month=4.5 --set "
            "tariff.peak_least_kw=2.5. To pair later, run this command with --portal.",
        ),
    ] = False,
) -> None:
    """Pair this computer with the utility's portal, or enter your own tariff, and pick the home's devices.

    The key is made here, and never leaves. Once all is ready, the utility forgets the home's devices and
    plan, and its own key for the agent ends. If this fails before that, run it again with the same code.
    """
    from market.home_app import market_entry
    from market.home_app.folder import SETTINGS, HomeFolder
    from market.home_app.settings import read_settings

    may_ask = sys.stdin.isatty() if ask is None else ask
    given = _pairs(answers or [])
    of_tariff = {name: given.pop(name) for name in list(given) if name.startswith("tariff.")}
    market = _MarketOptions(portal, code, gateway or [], portal_ca, alone)
    devices = _DeviceOptions(home_assistant, evcc, token_file, given)
    _refuse_conflicts(market, devices, may_ask=may_ask)
    before = read_settings(folder / SETTINGS) if (folder / SETTINGS).exists() else None
    settings = _with_page(_with_portal_or_tariff(before, folder, market, of_tariff, may_ask=may_ask), page)
    home = HomeFolder.create(folder)
    with home.lock():
        is_joining = not settings.is_alone and not market_entry.is_paired(home, settings)
        if is_joining:
            code = code or _asked("Pairing code", "--code", may_ask=may_ask)
            settings = market_entry.pair(home, settings, code)
        settings = _with_devices(home, settings, devices, may_ask=may_ask)
        if is_joining:
            _join(home, before, settings)
        else:
            _save(home, before, settings)
    _say_what_is_next(home, settings)


@app.command()
def run(
    folder: Folder,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Read and plan, and only log what devices would be told.")
    ] = False,
) -> None:
    """Run the agent until interrupted: plan, take part in sessions, and steer the devices.

    Devices are in their normal mode when it starts and when it stops. It goes on while the ledger, the portal
    or Home Assistant is away.
    """
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")  # one home's problem gains nothing by more
    from market.home_app.folder import HomeFolder
    from market.home_app.status import MOVED_BACK, status_of

    home = HomeFolder(folder)
    if status_of(home).has_left:
        fail(MOVED_BACK)
    logs.configure("info")
    with home.lock():
        from market.home_app.run import run_home

        with stopping_within(STOP_S, asked=(asked := threading.Event())):
            asyncio.run(run_home(home, dry_run=dry_run, tell=tell, on_stop=asked.set))


@app.command()
def check(
    folder: Folder,
    yes: Annotated[
        bool, typer.Option("--yes", help="Consent to steering each device for a short time. Default: asked.")
    ] = False,
    as_json: AsJson = False,
) -> None:
    """Steer each device for a short time, and report what the meter saw; exit code 1 unless all pass.

    A device that is set up by a profile is steered only after it has passed. Stop the agent first, and plug
    in the car. The report in the folder, and with --json, holds no private data.
    """
    from market.commands.home.check import run_check
    from market.home_app.folder import HomeFolder

    home = HomeFolder(folder)
    with home.lock():
        has_passed = run_check(home, has_consent=yes, as_json=as_json)
    raise typer.Exit(0 if has_passed else 1)


@app.command()
def status(folder: Folder, as_json: AsJson = False) -> None:
    """Show what the agent does, its last session and bill, and what is wrong; then the exit code is 1."""
    from market.home_app.folder import HomeFolder
    from market.home_app.status import in_words, status_of

    home = HomeFolder(folder)
    found = status_of(home)
    problems = found.problems
    facts = msgspec.to_builtins(found) | {"problems": problems} if as_json else in_words(found, home)
    show_facts(facts, as_json=as_json)
    for sentence in () if as_json else problems:
        warn(sentence)
    raise typer.Exit(1 if problems else 0)


@app.command()
def leave(folder: Folder) -> None:
    """Move the agent back to the utility, which gets the model of the home's devices; this key ends."""
    from market.home_app import market_entry
    from market.home_app.folder import HomeFolder

    home = HomeFolder(folder)
    with home.lock():
        model = home.settings().model
        market_entry.leave(home)
    typer.echo(f"your utility runs your agent again; {folder} holds your readings until you delete it")
    if model != model.portable().arrived():
        warn("some settings, such as cooling, have not moved; check your devices in the portal")


@app.command()
def unit(folder: Folder) -> None:
    """Print a systemd unit that runs the agent as this user, and starts it again after a failure."""
    from market.home_app.folder import HomeFolder

    HomeFolder(folder).settings()
    made = Unit(
        name="wattloom-home",
        description="Wattloom agent of this home",
        user=getpass.getuser(),
        words=("home", "run", folder.resolve()),
        writes=[folder.resolve()],
        stop_s=90,  # the agent releases the devices before it ends
        final_exit_code=2,  # a mistake in the settings, or a key that has ended
    )
    typer.echo(made.service(), nl=False)


@app.command("add-on")
def add_on(
    folder: Annotated[
        Path, typer.Argument(help="Folder of the home's agent, such as /data/home; made if new.")
    ],
    home_assistant: Annotated[
        str, typer.Option(help="URL of Home Assistant behind the Supervisor.")
    ] = "http://supervisor/core",
    page: Annotated[
        str, typer.Option(metavar="HOST:PORT", help="Address on which ingress reaches the pages.")
    ] = "0.0.0.0:8099",
    supervisor: Annotated[
        str,
        typer.Option(
            metavar="IP",
            help="Address of the Supervisor, such as 192.0.2.2; no other is answered. Default: that of the "
            "URL's host.",
        ),
    ] = "",
) -> None:
    """Run as an add-on of Home Assistant OS: the agent, with its set-up and check in the browser.

    The Supervisor starts this, and gives it a token in SUPERVISOR_TOKEN.
    """
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")  # as in `run`
    if not (token := os.environ.get("SUPERVISOR_TOKEN", "")):
        fail("SUPERVISOR_TOKEN is not set; outside of Home Assistant OS, use `wattloom home init` and `run`")
    from market.home_app.addon.main import run_addon

    logs.configure("info", as_sentences=True)  # families read it in the add-on's tab Log
    run_addon(folder, home_assistant, token, listen=page, supervisor=supervisor, tell=tell)


def _pairs(answers: list[str]) -> dict[str, str]:
    given: dict[str, str] = {}
    for answer in answers:
        name, _, value = (part.strip() for part in answer.partition("="))
        if not (name and value) or name in given:
            fail(f"--set {answer}: write NAME=VALUE, and each name once, such as grid=sensor.grid_power")
        given[name] = value
    return given


def _asked(question: str, option: str, *, may_ask: bool, is_secret: bool = False) -> str:
    if not may_ask:
        fail(f"{question}: add {option}")
    return str(typer.prompt(question, hide_input=is_secret)).strip()


def _refuse_conflicts(market: _MarketOptions, devices: _DeviceOptions, *, may_ask: bool) -> None:
    """End the command if options exclude each other, or if one lacks another that it needs."""
    if market.alone and market.wants_market:
        fail("--alone runs without a market; leave out --portal, --code, --gateway and --portal-ca")
    if devices.evcc and (devices.home_assistant or devices.token_file):
        fail("--evcc takes the place of --home-assistant and --token-file; leave one side out")
    if (devices.answers or devices.token_file) and not (devices.home_assistant or devices.evcc or may_ask):
        fail("--set and --token-file need --home-assistant URL as well")


def _with_portal_or_tariff(
    before: "HomeSettings | None",
    folder: Path,
    market: _MarketOptions,
    of_tariff: dict[str, str],
    *,
    may_ask: bool,
) -> "HomeSettings":
    """Return the folder's settings, or new ones, for a market's portal or for the family's own tariff."""
    from market.home_app.folder import HomeFolder

    portal = market.portal
    if not (market.alone or portal):
        portal = _portal(before, wants_market=market.wants_market, may_ask=may_ask)
    if not portal:
        return _with_tariff(before, HomeFolder.create(folder), of_tariff, may_ask=may_ask)
    if of_tariff:
        fail("--set tariff.NAME needs --alone; in a market, the utility's tariff holds")
    return _with_portal(before, portal, market.gateways, market.portal_ca)


def _portal(before: "HomeSettings | None", *, wants_market: bool, may_ask: bool) -> str:
    """Return the URL of the portal if no option names one; empty for a home without a market."""
    if before is not None and not (before.is_alone and wants_market):
        return before.portal
    if wants_market:
        return _asked("URL of the portal", "--portal", may_ask=may_ask)
    if not may_ask:
        fail("URL of the portal: add --portal, or --alone to run without a market")
    question = "URL of the portal (Enter to run without a market)"
    return str(typer.prompt(question, default="", show_default=False)).strip()


def _with_tariff(
    before: "HomeSettings | None", home: "HomeFolder", given: dict[str, str], *, may_ask: bool
) -> "HomeSettings":
    """Return the folder's settings, or new ones, with the family's own tariff and without a portal."""
    from market.commands.home.tariff_setup import own_tariff
    from market.home_app import market_entry
    from market.home_app.settings import HomeSettings

    if before is not None and not before.is_alone and market_entry.is_in_market(home, before):
        fail(f"{home.path}: is paired with {before.portal}; run `wattloom home leave {home.path}` first")
    tariff = own_tariff(before.tariff if before else None, home.path, given, may_ask=may_ask)
    return msgspec.structs.replace(
        before or HomeSettings(tariff=tariff), portal="", gateways=(), tariff=tariff
    )


def _with_portal(
    before: "HomeSettings | None", portal: str, gateways: list[str], portal_ca: Path | None
) -> "HomeSettings":
    """Return the folder's settings, or new ones, with what the options say; write nothing."""
    from market.home_app.settings import HomeSettings, portal_problem

    if problem := portal_problem(portal):
        fail(f"--portal: {problem}")
    for gateway in gateways:
        if not is_address(gateway):
            fail(f"--gateway {gateway}: write host:port, such as node.example.org:7460")
    changes: dict[str, object] = {"portal": portal.rstrip("/")}
    if gateways:
        changes["gateways"] = tuple(gateways)
    if portal_ca is not None:
        require_file("--portal-ca", portal_ca)
        changes["portal_ca"] = str(portal_ca.resolve())
    return msgspec.structs.replace(before or HomeSettings(portal=portal), **changes)


def _with_page(settings: "HomeSettings", address: str) -> "HomeSettings":
    """Return settings with the address of the family's page, if one is given."""
    from market.home_app.page.settings import PageSettings

    if not address:
        return settings
    try:
        return msgspec.structs.replace(settings, page=PageSettings(listen=address, names=settings.page.names))
    except WrongField as wrong:
        fail(f"--page: {wrong.what}")


def _with_devices(
    home: "HomeFolder", settings: "HomeSettings", options: _DeviceOptions, *, may_ask: bool
) -> "HomeSettings":
    """Return settings with the devices of Home Assistant or evcc; unchanged if neither is named."""
    from market.commands.home.reserve_setup import with_asked_reserve

    url, given = options.home_assistant, options.answers
    if may_ask and not (url or options.evcc):
        question = "URL of Home Assistant, such as http://homeassistant.local:8123 (Enter for none)"
        url = typer.prompt(question, default="", show_default=False)
    if url:
        linked = _with_home_assistant(home, settings, url, options.token_file, given, may_ask=may_ask)
    elif options.evcc:
        from market.commands.home.evcc_setup import with_evcc

        linked = with_evcc(settings, home.path, options.evcc, given, may_ask=may_ask)
    else:
        return settings
    if may_ask and "battery.reserve_share" not in given:
        return with_asked_reserve(linked, settings.battery)
    return linked


def _with_home_assistant(
    home: "HomeFolder",
    settings: "HomeSettings",
    url: str,
    token_file: Path | None,
    given: dict[str, str],
    *,
    may_ask: bool,
) -> "HomeSettings":
    """Return settings with the devices that are picked in Home Assistant."""
    from market.commands.home.device_picker import pick_devices
    from market.devices.home_assistant.api import HomeAssistant
    from market.devices.home_assistant.discovery import survey
    from market.devices.home_assistant.setup import DEVICES
    from market.devices.settings import HOME_ASSISTANT, DevicesSettings, url_mistake

    if mistake := url_mistake(url):
        fail(f"--home-assistant: {mistake}")
    if token_file is not None:
        require_file("--token-file", token_file)
        files.replace(home.path / TOKEN, files.read_public(token_file), mode=files.PRIVATE)
    elif may_ask or not (home.path / TOKEN).exists():
        question = "Long-lived access token (in Home Assistant: your profile, Security)"
        token = _asked(question, "--token-file", may_ask=may_ask, is_secret=True)
        files.replace(home.path / TOKEN, token.encode(), mode=files.PRIVATE)
    ca = given.get("ca")
    api = HomeAssistant(url, home.path / TOKEN, home.path / ca if ca else None)
    try:
        found = survey(api)
    finally:
        api.close()
    entities, model = pick_devices(found, given, settings.model, home.path, {"url": url}, may_ask=may_ask)
    for name in DEVICES:
        if getattr(settings, name) and not getattr(model, name):
            warn(f"no entities that steer {DEVICES[name]} are picked, so it is neither planned nor steered")
    before = settings.devices or DevicesSettings(link=HOME_ASSISTANT, home_assistant=entities)
    devices = msgspec.structs.replace(before, link=HOME_ASSISTANT, home_assistant=entities)
    return msgspec.structs.replace(settings, devices=devices, **msgspec.structs.asdict(model))


def _save(home: "HomeFolder", before: "HomeSettings | None", settings: "HomeSettings") -> None:
    """Write the settings if they have changed."""
    from market.home_app import market_entry

    if settings == before:
        return
    if settings.is_alone:
        market_entry.go_alone(home, settings)
    else:
        home.put_settings(settings)


def _join(home: "HomeFolder", before: "HomeSettings | None", settings: "HomeSettings") -> None:
    """Save the settings of a home that has just been paired, and take over its agent from the utility."""
    from market.home_app import market_entry

    if before is None or not before.is_alone:
        _save(home, before, settings)
        market_entry.start(home, settings, tell)
        return
    # This comes first, so that a pairing that fails leaves the home running alone.
    market_entry.start(home, settings, tell)
    _save(home, before, settings)
    if settings.devices is not None and settings.devices.mqtt is not None:
        warn(f"the MQTT topics now have {home.facts().member.home} in place of home; tell your devices")


def _say_what_is_next(home: "HomeFolder", settings: "HomeSettings") -> None:
    from market.agents.pairing import MarketFacts
    from market.commands.home.balance_offer import offer_in_words
    from market.devices.home_assistant.release import PACKAGE, release_package

    facts = home.facts_for(settings)
    if isinstance(facts, MarketFacts):
        typer.echo(
            f"paired: this computer is the agent of {facts.party_id}, under the tariff {facts.tariff.name}"
        )
    else:
        typer.echo(f"without a market: the agent plans for this home alone, by {facts.tariff.name}")
    typer.echo(f"{home.settings_file}: read it, and change what does not fit")
    if settings.devices is None:
        so = "there is nothing to plan" if settings.is_alone else "bills go by the meter"
        typer.echo(f"no devices are linked, so {so}; to link some, add --home-assistant URL")
        typer.echo(
            "  or --evcc URL; for MQTT, add the tables [battery], [devices] and [devices.mqtt] to that file"
        )
    elif (entities := settings.devices.home_assistant) is not None:
        package = release_package(entities, home.path)
        files.replace(home.path / PACKAGE, package.encode(), mode=files.PUBLIC)
        typer.echo(
            f"{home.path / PACKAGE}: save it as packages/wattloom.yaml of Home Assistant, and restart that;"
        )
        typer.echo("  it releases your devices if the agent falls silent, and nothing is steered without it")
    if settings.devices is not None:
        if (
            isinstance(facts, MarketFacts)
            and not facts.has_declined_balance
            and home.household(facts.member, settings.model).could_join_balance
        ):
            typer.echo(offer_in_words(facts, settings.portal))
        typer.echo(f"try it:     wattloom home run {home.path} --dry-run")
        typer.echo(f"check it:   wattloom home check {home.path}")
    typer.echo(f"then start: wattloom home run {home.path}")
