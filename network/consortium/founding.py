"""One organisation's steps in founding a network: it creates its keys, and later confirms the genesis.

The nodes' folders wait in `unconfirmed`, which becomes `nodes` in one step. So a validator key is never
copied, and no node starts from a genesis that its operator has not confirmed.
"""

import time
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from chaincode.api.versions import NEWEST_RULES
from identity import files
from identity.certificates import BACKDATE_S, PublicAuthority
from identity.tls import TlsAuthority
from network.consortium.assembly import Founding, tls_roots, told_differences
from network.consortium.create import (
    NO_PLUGINS,
    new_authority,
    new_folder,
    settings_of,
    spec_text,
    spec_tree,
    sync_tree,
    write_organisation,
)
from network.consortium.errors import FolderError, FoundingRefused
from network.consortium.layout import NetworkFolder, NodeFolder, write_whole
from network.consortium.new_node import NodeKeys, write_keys, write_place
from network.consortium.parts import (
    Founder,
    Part,
    Terms,
    digest,
    file_text,
    read_file,
    sign_part,
    tls_root_name,
)
from network.consortium.spec import NetworkSpec
from wattloom.yaml_form import FieldError

PART_SUFFIX: Final = ".part.json"
CLOCKS_DIFFER_S: Final = 60
"""How far in the future a founder's part may be dated, s. The chain starts at the latest part's time."""


def prepare(
    spec: NetworkSpec,
    organisation: str,
    path: Path,
    *,
    plugins: Mapping[str, int] = NO_PLUGINS,
    now_s: int | None = None,
) -> Path:
    """Make an organisation's keys in a new folder, and return the file of its public part.

    Raises
    ------
    FieldError : the network file does not name the organisation, or gives it no node
    FolderError : something stands there already, or it cannot be made
    """
    _require_founders(spec, organisation)
    now_s = int(time.time()) if now_s is None else now_s
    start_s = now_s - BACKDATE_S
    terms = Terms(network=spec_tree(spec), rules_version=NEWEST_RULES, plugins=dict(plugins))
    hosts = {node.name: node.host for node in spec.nodes() if node.organisation == organisation}
    with new_folder(path.absolute()) as scratch:
        folder = NetworkFolder(scratch)
        authority = new_authority(organisation, start_s)
        write_organisation(folder, authority, start_s)
        tls = TlsAuthority.create(tls_root_name(organisation), not_before_s=start_s)
        tls.save(folder.tls_path)
        keys = {name: NodeKeys.generate() for name in hosts}
        for name, host in hosts.items():
            write_keys(
                NodeFolder(folder.unconfirmed_path / name),
                keys=keys[name],
                host=host,
                tls=tls,
                start_s=start_s,
            )
        part = sign_part(terms, authority=authority, tls=tls, keys=keys, now_s=now_s)
        files.write_new(scratch / f"{organisation}{PART_SUFFIX}", file_text(part), mode=files.PUBLIC)
    return path / f"{organisation}{PART_SUFFIX}"


def _require_founders(spec: NetworkSpec, organisation: str) -> None:
    names = [member.name for member in spec.members]
    if organisation not in names:
        raise FieldError(
            "organisations", f"{organisation[:80]!a} is not among them; they are {', '.join(names)}"
        )
    for member in spec.members:
        if not member.validators + member.observers:
            raise FieldError(
                "organisations",
                f"{member.name} has no node; give it an observer, or let it join later by a vote",
            )


def review(path: Path, founding: Founding) -> Founder:
    """Check a founding against what this folder prepared, and return the folder's own `Founder`.

    Raises
    ------
    FolderError : nothing was prepared here
    FoundingRefused : terms or its own part are not what it signed, or a part is dated in the future
    """
    part = _own_part(path)
    own = part.signed.founder
    if digest(founding.file.terms) != digest(part.terms):  # (1) the terms that it signed
        raise FoundingRefused(
            f"this founding has other terms than {own.organisation} has signed: "
            f"{told_differences(part.terms, founding.file.terms)}; do not confirm it"
        )
    if founding.founders.get(own.organisation) != own or not _has_keys(
        NetworkFolder(path), own
    ):  # (2) its own keys
        raise FoundingRefused(
            f"the part of {own.organisation} in this founding does not name the keys in {path}: "
            "it was swapped, or is of another attempt; tell the others not to confirm it"
        )
    for founder in founding.founders.values():  # (3) a chain that begins now
        ahead_s = founder.made_at_s - int(time.time())
        if ahead_s > CLOCKS_DIFFER_S:
            raise FoundingRefused(
                f"the part of {founder.organisation} is dated {ahead_s} s in the future, and no block would "
                f"be made until then: correct this machine's clock, or let {founder.organisation} correct "
                "its own and prepare again"
            )
    return own


def confirm(path: Path, founding: Founding, *, genesis_hash: str) -> NetworkFolder:
    """Turn a prepared folder into a network's if the genesis has the agreed hash; safe to repeat.

    Raises
    ------
    FolderError, FoundingRefused : as `review`; or the hash differs, or another genesis is confirmed already
    """
    own = review(path, founding)
    folder = NetworkFolder(path)
    if "".join(genesis_hash.split()).lower() != founding.file.genesis_hash:
        raise FoundingRefused(
            "this founding does not have the genesis hash that you gave: check all 64 digits; if they are "
            "right, you and the others have different founding files, and nobody should confirm"
        )
    if not folder.unconfirmed_path.is_dir():
        if folder.genesis().hash != founding.genesis.hash:
            raise FoundingRefused(f"{path} has confirmed another genesis: prepare a new folder")
        return folder
    for settings in settings_of(founding.spec, founding.nodes):
        if settings.organisation == own.organisation:
            waiting, final = (
                NodeFolder(each / settings.node) for each in (folder.unconfirmed_path, folder.nodes_path)
            )
            write_place(waiting, final, settings=settings, genesis=founding.genesis)
    write_whole(folder.gateway_roots_path, tls_roots(founding.founders.values()), mode=files.PUBLIC)
    write_whole(folder.founding_path, file_text(founding.file))
    write_whole(folder.spec_path, spec_text(founding.spec))
    write_whole(folder.genesis_path, founding.genesis.encode())
    sync_tree(folder.path)
    folder.unconfirmed_path.rename(folder.nodes_path)
    files.sync_folder(folder.path)
    return folder


def _own_part(path: Path) -> Part:
    """Return the part of the organisation whose CA is in the folder; others' parts may lie beside it."""
    found = [path / f"{key.parent.name}{PART_SUFFIX}" for key in path.glob("organisations/*/ca.pem")]
    own = [each for each in found if each.is_file()]
    if len(own) != 1:
        raise FolderError(
            f"{path} holds no organisation's own part: name the folder that `wattloom network prepare` made"
        )
    return read_file(own[0], Part)


def _has_keys(folder: NetworkFolder, own: Founder) -> bool:
    """Tell whether a part has this folder's CA; a forged part may have replaced the real file.

    The CA has signed all else in the part, so its certificate decides.
    """
    return PublicAuthority.load(folder.organisation_path(own.organisation)).certificate == own.ca_certificate
