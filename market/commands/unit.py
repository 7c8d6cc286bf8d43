"""`wattloom unit`: turn the command line of a service into its systemd unit."""

import pwd
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, Any, Final

import typer

from wattloom.systemd import MARK, Unit
from wattloom.terminal import Commands, fail, require_folder, tell, warn

app = Commands("unit")

SERVICES: Final = {
    "market serve": "market",
    "market portal": "portal",
    "market backup": "backup",
    "identity serve": "identity service",
    "hold serve": "hold node",
    "negotiate serve": "backbone server",
    "ledger serve": "ledger",
    "meter run": "meter",
}
"""Commands that can be a unit, and what each is called; the first word names the unit."""

BACKUP_AT: Final = "03:30"
HIDDEN: Final = (Path("/tmp"), Path("/var/tmp"))  # noqa: S108 - a service has its own, by PrivateTmp


@app.command(context_settings={"allow_interspersed_args": False})
def unit(
    context: typer.Context,
    command: Annotated[
        list[str],
        typer.Argument(help="Command of the service with its options, such as market serve /srv/town."),
    ],
    to: Annotated[Path, typer.Option(help="Folder for the unit's files.")] = Path("/etc/systemd/system"),
    name: Annotated[
        str | None,
        typer.Option(help="Name of the unit, such as wattloom-north. Default: the service's, as printed."),
    ] = None,
    at: Annotated[
        list[str] | None,
        typer.Option(
            metavar="HH:MM",
            help=f"Time of day for a backup, by the machine's clock, such as 09:00. Default: {BACKUP_AT}.",
        ),
    ] = None,
    write: Annotated[
        list[Path] | None,
        typer.Option(
            help="Further folder that the service may change, such as /srv/databases. Default: only its "
            "own folder."
        ),
    ] = None,
) -> None:
    """Write a hardened systemd unit for a service, or a timer for backups.

    Give this command's options first, then one of: market serve, market portal, market backup, identity
    serve, hold serve, negotiate serve, ledger serve, meter run. The service runs as the owner of its folder.
    Nodes get their units from `wattloom network export`, and an agent at home from `wattloom home unit`.
    """
    kind = " ".join(command[:2])
    if kind not in SERVICES:
        fail(f"{kind}: is no service; write one of: {', '.join(SERVICES)}")
    name = name or f"wattloom-{SERVICES[kind].split()[0]}"
    if not re.fullmatch(r"\w[\w-]{0,99}", name, re.ASCII):
        fail(f"--name {name}: write letters, digits and dashes, such as wattloom-north")
    parsed = _parse(context, command)
    if parsed.params.get("password"):
        fail(
            "everybody can read a unit; leave out the password, and set WATTLOOM_METER_PASSWORD for the unit"
        )
    if kind == "market portal":
        _check_proxy_options(parsed.params)
    if parsed.params.get("encrypt_to"):
        from market.backup.encryption import require_public_keys  # other services do without its library

        require_public_keys(parsed.params["encrypt_to"])
    folder = _existing(Path(parsed.params["folder"]))
    writes = [folder, *_further_folders(kind, folder, parsed.params), *map(_existing, write or ())]
    made = Unit(
        name=name,
        description=f"Wattloom {SERVICES[kind]}",
        user=_owner(folder),
        words=[*command[:2], *_words(parsed)],
        writes=writes,
        gives_up=kind == "ledger serve",
        compiles=kind in ("market serve", "market portal"),
        daily_at=_times(at, is_backup=kind == "market backup"),
    )
    _save(made.files(), to)
    for hidden in (each for each in writes if any(map(each.is_relative_to, HIDDEN))):
        warn(f"{hidden}: the service has a /tmp of its own, and will not find this folder; move it")
    started = f"{name}.timer" if made.daily_at else name
    tell(f"start it: systemctl daemon-reload && systemctl enable --now {started}")


def _parse(context: Any, command: list[str]) -> Any:  # noqa: ANN401 - typer keeps click's types to itself
    """Parse the service's own command line, so that invalid options are refused now rather than at start."""
    root = context.find_root()
    found = root.command.commands[command[0]].load().commands[command[1]]
    return found.make_context(" ".join(command[:2]), command[2:], parent=root)


def _words(parsed: Any) -> Iterator[str]:  # noqa: ANN401 - as above
    """Yield the arguments and options that the user gave, with paths made absolute."""
    for parameter in parsed.command.params:
        if parsed.get_parameter_source(parameter.name).name == "DEFAULT":
            continue
        given = parsed.params[parameter.name]
        for value in given if parameter.multiple else [given]:
            text = str(Path(value).absolute() if parameter.type.name == "path" else value)
            if parameter.param_type_name == "argument":
                yield text
            elif parameter.is_flag:
                yield (parameter.opts if value else parameter.secondary_opts)[0]
            else:
                yield from (parameter.opts[0], text)


def _further_folders(kind: str, folder: Path, options: dict[str, Any]) -> Iterator[Path]:
    """Yield the folders outside its own that a service writes to; this also checks a market's settings."""
    if kind == "meter run":
        yield folder.parent  # the rollback counter is replaced there
    if not kind.startswith("market"):
        return
    from market.storage.settings import read_settings

    if hold_node := read_settings(folder / "market.toml").trading.hold_node:
        yield _existing(folder / hold_node)  # a reader of SQLite writes beside the database, too
    if kind == "market backup":
        yield _existing(Path(options["to"]))


def _check_proxy_options(options: dict[str, Any]) -> None:
    from market.portal.proxies import origin_of, proxy_network  # other services need no web packages

    if options["url"]:
        origin_of(options["url"])
    for proxy in options["trusted_proxy"] or ():
        proxy_network(proxy)


def _existing(folder: Path) -> Path:
    if not folder.is_dir():
        fail(f"{folder}: is not a folder; make it before its unit")
    return folder.resolve()


def _owner(folder: Path) -> str:
    number = folder.stat().st_uid
    if number == 0:
        warn(f"{folder} belongs to root, so the service runs as root; give it to a user of its own")
    try:
        return pwd.getpwuid(number).pw_name
    except KeyError:
        return str(number)


def _times(at: list[str] | None, *, is_backup: bool) -> list[str]:
    if at and not is_backup:
        fail("--at: only `market backup` runs by a timer; leave it out")
    for time_of_day in at or ():
        if not re.fullmatch(r"([01][0-9]|2[0-3]):[0-5][0-9]", time_of_day):
            fail(f"--at {time_of_day}: write a time of day, such as 09:00")
    return (at or [BACKUP_AT]) if is_backup else []


def _save(files: dict[str, str], to: Path) -> None:
    """Write the files; replace only those that Wattloom wrote."""
    require_folder("--to", to)
    for path in (to / name for name in files):
        if path.exists() and not path.read_bytes().startswith(MARK.encode()):
            fail(f"{path}: was not written by Wattloom; remove it, or choose another --name")
    for name, text in files.items():
        (to / name).write_text(text, encoding="utf-8")
        typer.echo(to / name)
