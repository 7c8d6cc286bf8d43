"""The folders of the hold node and the backbone server that a market's service runs itself."""

import shutil
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import msgspec
import yaml
from msgspec.structs import replace

from chaincode.registry.servers import ServerContact
from identity import files
from identity.certificates import BACKDATE_S
from identity.credentials import SigningKey, to_pem
from identity.parsing import describe, load_certificate, to_seconds
from identity.tls import (
    LOOPBACK,
    TLS_DAYS,
    TlsAuthority,
    TlsIdentity,
    extend_tls,
    renew_tls,
    renew_tls_authority,
)
from market import inventory
from market.holds.errors import HoldNodeUnusable
from market.holds.folder import HAS_DATABASE, KEY_FILE, SETTINGS_FILE, HoldFolder, HoldSettings
from market.negotiation.routing import BACKBONE_FILE, Backbone
from market.storage.folder import Town
from market.units import NANO
from wattloom import DAY_S

HOLD_NODE: Final = "servers/hold-node"
BACKBONE: Final = "servers/backbone"

AMOUNTS_NANO: Final = (NANO, 5 * NANO, 20 * NANO)
"""The purses that a new node signs. There are only a few amounts, so that many homes have the same."""

RENEW_ROOT_WITHIN_S: Final = 365 * DAY_S


def hold_node_path(town: Town) -> Path | None:
    """Return the folder of the market's hold node, whoever runs it; None if there has never been one."""
    if named := town.settings.trading.hold_node:
        return town.path / named
    own = town.path / HOLD_NODE
    return own if own.exists() or inventory.entered(own, SETTINGS_FILE) else None


def runs_hold_node(town: Town) -> bool:
    """Tell whether the service runs a hold node.

    A node goes on after private trades are turned off, because other members' payments need its votes.
    """
    trading = town.settings.trading
    return not trading.hold_node and (trading.private_trades or hold_node_path(town) is not None)


def runs_backbone(town: Town) -> bool:
    """Tell whether the service runs a backbone server, and finds the others on the ledger."""
    return town.settings.trading.private_trades and not town.settings.trading.backbone


def backbone_file(town: Town) -> Path:
    """Return the file that lists the backbone's servers. The service writes it, unless a setting names it."""
    return town.path / (town.settings.trading.backbone or f"{BACKBONE}/{BACKBONE_FILE}")


def offers_private_trades(town: Town) -> bool:
    """Tell whether the market's settings let families make private trades on their pages."""
    trading = town.settings.trading
    is_on = trading.private_trades or bool(trading.backbone and trading.hold_node)
    return is_on and town.mode.supplies_grid_energy


def prepare_hold_node(town: Town) -> HoldFolder:
    """Create the service's hold node, or update its addresses from `market.toml`; raise `WattloomError`."""
    path = town.path / HOLD_NODE
    ledger = town.settings.ledger
    servers = town.settings.servers
    gateway_ca = ledger.gateway_ca if ledger.gateways else "ledger/tls/tls-ca.pem"
    wanted = HoldSettings(
        chain_id=town.settings.chain_id,
        gateways=list(ledger.gateways or [ledger.address]),
        gateway_ca=str(Path("../..", gateway_ca)),
        member="../../keys/bank",
        address=servers.public(servers.hold_node_port),
        amounts_nano=AMOUNTS_NANO,
    )
    inventory.require(path / SETTINGS_FILE, HoldNodeUnusable)
    if not path.exists():
        draft = _empty_draft(path)
        HoldFolder.create(draft, wanted).database().close()
        _move_into_place(draft, path)
    stored = HoldFolder(path).settings
    inventory.enter(path / SETTINGS_FILE)
    updated = replace(stored, gateways=wanted.gateways, gateway_ca=wanted.gateway_ca, address=wanted.address)
    if updated != stored:
        text = yaml.safe_dump(msgspec.to_builtins(updated), sort_keys=False)
        files.replace(path / SETTINGS_FILE, text.encode(), mode=files.PRIVATE)
    if not (path / KEY_FILE).exists():
        make_new_node(path)
    return HoldFolder(path)


def make_new_node(path: Path) -> None:
    """Give a hold node's folder a new key, under which an empty or outdated database is safe.

    No term lists that key yet, so the node cannot sign a second time what the former key has signed.
    """
    (path / KEY_FILE).unlink(missing_ok=True)
    (path / HAS_DATABASE).unlink(missing_ok=True)
    files.replace(path / KEY_FILE, SigningKey.generate().to_pem(), mode=files.PRIVATE)
    files.sync_folder(path)


def prepare_backbone_tls(town: Town) -> Path:
    """Create the TLS root and the certificate of the service's backbone server; return their folder."""
    path = town.path / BACKBONE / "tls"
    if not path.exists():
        since_s = int(time.time()) - BACKDATE_S
        authority = TlsAuthority.create(f"{town.settings.organisation} backbone TLS", not_before_s=since_s)
        draft = _empty_draft(path)
        authority.save(draft)
        authority.issue_server(LOOPBACK, not_before_s=since_s).save(draft)
        _move_into_place(draft, path)
    return path


def contact_of(town: Town, tls: Path, port: int) -> ServerContact:
    """Return how others reach one of the service's servers, after renewing its certificate if that is due."""
    now_s = int(time.time())
    address = town.settings.servers.public(port)
    host = address.rpartition(":")[0]
    root = load_certificate(TlsIdentity.load(tls).chain[-1])
    if to_seconds(root.not_valid_after_utc) < now_s + RENEW_ROOT_WITHIN_S:
        renew_tls_authority(tls, now_s=now_s)
    if host not in describe(TlsIdentity.load(tls).certificate).hosts:
        renew_tls(tls, TlsAuthority.load(tls), hosts=[host], not_before_s=now_s - BACKDATE_S, days=TLS_DAYS)
    extend_tls(tls, now_s=now_s)
    return ServerContact(address=address, tls_root=TlsIdentity.load(tls).chain[-1])


def store_backbone(town: Town, contacts: Mapping[str, ServerContact]) -> Backbone:
    """Store the members' backbone servers for the portal and the traders, and return them."""
    addresses = {name: each.address for name, each in contacts.items()}
    backbone = Backbone(addresses, ca_certificate=to_pem(tuple(each.tls_root for each in contacts.values())))
    backbone.save(town.path / BACKBONE)
    return backbone


def _empty_draft(path: Path) -> Path:
    draft = path.with_name(f"{path.name}.new")
    shutil.rmtree(draft, ignore_errors=True)
    return draft


def _move_into_place(draft: Path, path: Path) -> None:
    files.sync_folder(draft)
    draft.rename(path)
    files.sync_folder(path.parent)
