"""`wattloom network prepare`, `assemble`, `review` and `confirm`: a founding where no key leaves its owner.

Each command imports what it needs, so that the other commands of `wattloom network` start fast.
"""

import json
from pathlib import Path
from shlex import quote
from typing import TYPE_CHECKING, Annotated

import typer

from wattloom.terminal import AsJson, tell, warn

if TYPE_CHECKING:
    from network.consortium.assembly import Founding

Prepared = Annotated[Path, typer.Argument(help="Folder made by `wattloom network prepare`, such as north.")]
FoundingPath = Annotated[
    Path, typer.Argument(help="File written by `wattloom network assemble`, such as founding.json.")
]


def prepare_command(
    folder: Annotated[
        Path, typer.Argument(help="New or empty folder for your keys and nodes, such as north.")
    ],
    spec: Annotated[
        Path,
        typer.Option("--spec", help="YAML file of the network that all agreed on, such as consortium.yaml."),
    ],
    organisation: Annotated[str, typer.Option(help="Your organisation's name in that file, such as north.")],
    as_json: AsJson = False,
) -> None:
    """Step 1, for each organisation: create its own keys, and a signed public part to hand in."""
    from network.application.findings import plugin_findings
    from network.application.rules import installed_rules
    from network.consortium.founding import prepare
    from network.consortium.founding_summary import fingerprint, warnings
    from network.consortium.parts import Part, read_file
    from network.consortium.spec import load_spec

    wanted = load_spec(spec)
    plugins = installed_rules().newest_plugins
    path = prepare(wanted, organisation, folder, plugins=plugins)
    for warning in [*warnings(wanted), *plugin_findings(plugins)]:
        warn(warning)
    part = read_file(path, Part)
    short = fingerprint(part.terms, part.signed.founder)
    if as_json:
        typer.echo(
            json.dumps({"organisation": organisation, "part": str(path), "fingerprint": short}, indent=2)
        )
        return
    typer.echo(f"the keys of {organisation} are in {folder}: keep that folder secret")
    typer.echo(f"hand in {path} (part {short}), which holds no secret")
    typer.echo(
        "anybody who has all parts goes on with: wattloom network assemble PART... --out founding.json"
    )


def assemble_command(
    parts: Annotated[
        list[Path],
        typer.Argument(help="The part of each organisation, in any order, such as north.part.json."),
    ],
    out: Annotated[Path, typer.Option(help="New file for the founding, such as founding.json.")],
    as_json: AsJson = False,
) -> None:
    """Step 2, for anybody: check all parts, and assemble the genesis. It needs no key."""
    from identity import files
    from network.consortium.assembly import assemble
    from network.consortium.parts import file_text

    founding = assemble(parts)
    files.write_new(out, file_text(founding.file), mode=files.PUBLIC)
    _show(founding, as_json=as_json)
    tell(f"give {out} to each organisation, for: wattloom network review FOLDER {quote(out.name)}")


def review_command(folder: Prepared, founding: FoundingPath, as_json: AsJson = False) -> None:
    """Step 3, for each organisation: check a founding, and show its terms and genesis hash.

    Nothing is changed. Compare the hash with every other organisation before you confirm it.
    """
    from network.consortium.assembly import read_founding
    from network.consortium.founding import review

    found = read_founding(founding)
    own = review(folder, found)
    tell(f"the part of {own.organisation} is your own, and the terms are those that you signed")
    _show(found, as_json=as_json)
    tell(
        "Only the others can tell whether their parts are theirs: ask EACH of them, in person or by "
        "telephone, for the hash that their review shows. If all have this one:\n"
        f"wattloom network confirm {quote(str(folder))} {quote(str(founding))} --genesis-hash HASH"
    )


def confirm_command(
    folder: Prepared,
    founding: FoundingPath,
    genesis_hash: Annotated[
        str,
        typer.Option(
            help="Genesis hash that all other organisations have told you, as printed by their `review`."
        ),
    ],
    as_json: AsJson = False,
) -> None:
    """Step 4, for each organisation: confirm the genesis hash, and make its nodes ready to start."""
    from network.consortium.assembly import read_founding
    from network.consortium.founding import confirm

    found = read_founding(founding)
    nodes = [node.name for node in confirm(folder, found, genesis_hash=genesis_hash).nodes()]
    chain_id, confirmed = found.spec.chain_id, found.file.genesis_hash
    if as_json:
        typer.echo(json.dumps({"chain_id": chain_id, "genesis_hash": confirmed, "nodes": nodes}, indent=2))
        return
    typer.echo(f"network {chain_id} in {folder}: {', '.join(nodes)}")
    typer.echo(f"genesis hash {confirmed}")
    typer.echo(f"start it with: wattloom network up {quote(str(folder))}")


def _show(founding: "Founding", *, as_json: bool) -> None:
    from network.consortium.founding_summary import fingerprint, summary, warnings

    terms = founding.file.terms
    for warning in warnings(founding.spec):
        warn(warning)
    if not as_json:
        typer.echo("\n".join([*summary(founding), f"genesis hash {founding.file.genesis_hash}"]))
        return
    facts = {
        "chain_id": founding.spec.chain_id,
        "genesis_hash": founding.file.genesis_hash,
        "parts": {name: fingerprint(terms, founder) for name, founder in founding.founders.items()},
        "network": terms.network,
        "rules_version": terms.rules_version,
        "plugins": terms.plugins,
        "warnings": warnings(founding.spec),
    }
    typer.echo(json.dumps(facts, indent=2))
