"""The folder of a neutral member's console. It is a market's folder with only an auditor's key."""

import json
import re
import shutil
import time
from datetime import UTC, datetime
from pathlib import Path
from shlex import quote
from string import Template
from typing import Final

from identity import files
from identity.certificates import BACKDATE_S, Authority
from identity.credentials import ClientIdentity
from market.commands.market.portal import invite, last_url
from market.storage.folder import KEY_DAYS, NO_MARKET, SETTINGS, TOWN_FOLDER, Town
from market.storage.settings_template import GATEWAY_CA
from market.users.user_accounts import Accounts
from network.consortium.expiry import end_of, is_due
from network.consortium.gateways import gateway_addresses, gateway_roots
from network.consortium.layout import NetworkFolder
from wattloom.terminal import tell

CONSOLES: Final = "consoles"

FIRST_SETTINGS: Final = Template("""\
# The console of a member without a market. You may change time_zone and language,
# and add [mail], [staff] and [sign_on]. Each start writes the gateways anew.
organisation = "$organisation"
chain_id = $chain_id
time_zone = "UTC"
language = "en"
tariff = "none"

[ledger]
gateways = []
""")


def prepare_console(network: NetworkFolder, organisation: str, passphrase: str | None) -> Town:
    """Create a console's folder, or give it the network's present gateways and a valid certificate."""
    path = network.path / CONSOLES / organisation
    settings = path / SETTINGS
    if not settings.exists():  # it is written last, so an interrupted start begins again
        files.make_folder(path)
        path.chmod(0o700)
        TOWN_FOLDER.write(path)
        (path / NO_MARKET).touch()
        chain_id = json.dumps(network.genesis().chain_id)
        text = FIRST_SETTINGS.substitute(organisation=organisation, chain_id=chain_id)
    else:
        text = settings.read_text(encoding="utf-8")
    auditor = path / "keys" / "auditor"
    if is_due(end_of(auditor / f"{ClientIdentity.STEM}.pem"), int(time.time())):
        _issue_auditor(Authority.load(network.organisation_path(organisation), password=passphrase), auditor)
    gateways = json.dumps(gateway_addresses(network, organisation))
    text = re.sub(r"(?m)^gateways *= *\[[^\]]*\]", f"gateways = {gateways}", text)
    files.replace(path / GATEWAY_CA, gateway_roots(network), mode=files.PUBLIC)
    files.replace(settings, text.encode(), mode=files.PUBLIC)
    return Town(path)


def _issue_auditor(authority: Authority, folder: Path) -> None:
    # The ledger binds a name to its first certificate, so each key gets a name of its own.
    name = f"console-{datetime.now(UTC):%Y%m%d-%H%M%S}"
    since_s = int(time.time()) - BACKDATE_S
    auditor = authority.issue_client(name, role="auditor", not_before_s=since_s, days=KEY_DAYS)
    shutil.rmtree(folder, ignore_errors=True)
    auditor.save(folder)


def invite_first(town: Town) -> None:
    """Say where the console is, and print an invitation as long as nobody has an account."""
    tell(f"the console is at {last_url(town)}")
    if Accounts.of(town).everybody():
        tell(f"to invite a colleague: wattloom market invite {quote(str(town.path))} --role staff")
    else:
        tell("make the first account with this link:")
        invite(town.path, role="staff")
