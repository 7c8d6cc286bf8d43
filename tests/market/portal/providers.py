"""Real OpenID Connect providers on loopback, and a market's settings for them."""

import json
import os
import shutil
import signal
import subprocess
import tarfile
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace

from market.storage.folder import Town
from tests.support.needs import missing
from wattloom.ports import free_address

SERVICES = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "wattloom/services"
SECRET = "test-secret"
SIGN_ON = """
[sign_on]
issuer = "{issuer}"
client_id = "wattloom"
groups = {{ billing = ["billing", "customers"], finance = ["payments"], it = ["administration"] }}
"""


def add_settings(town, text):
    with (town.path / "market.toml").open("a") as file:
        file.write(text)
    town.settings = Town(town.path).settings


def use_provider(town, issuer, *, secret=SECRET):
    (town.keys / "sign-on.secret").touch(0o600)
    (town.keys / "sign-on.secret").write_text(f"{secret}\n")
    add_settings(town, SIGN_ON.format(issuer=issuer))


@contextmanager
def running_provider(folder):
    """Run `oidc-provider`, which accepts any password; `set_users` takes the claims of each subject."""
    installed, users = SERVICES / "oidc-provider-8.8.1", folder / "users.json"
    if not (shutil.which("node") and (installed / "installed").exists()):
        missing("no OpenID Connect provider; install Node.js with npm, and run `make services`")
    command = ["node", Path(__file__).with_name("oidc_provider.mjs"), installed, users]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            issuer = next(line.split()[1] for line in process.stdout if line.startswith("issuer "))
            yield SimpleNamespace(issuer=issuer, set_users=lambda **all_: users.write_text(json.dumps(all_)))
        finally:
            process.kill()


@contextmanager
def running_keycloak(folder, port, *, portal_url):
    """Run Keycloak on a port, with the user `clerk` in the groups `billing` and `it`."""
    installed = SERVICES / "keycloak-26.7.3"
    if not (installed / "installed").exists():
        missing("no Keycloak; install Maven and micromamba, and run `make services`")
    with tarfile.open(installed / "keycloak-quarkus-dist-26.7.3.tar.gz") as packed:
        packed.extractall(folder, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    home = folder / "keycloak-26.7.3"
    config = {"claim.name": "groups", "full.path": "false", "id.token.claim": "true"}
    mapper = {
        "name": "groups",
        "protocol": "openid-connect",
        "protocolMapper": "oidc-group-membership-mapper",
    }
    client = {"clientId": "wattloom", "secret": SECRET, "redirectUris": [f"{portal_url}/sign-in/oidc/back"]}
    user = {"username": "clerk", "email": "clerk@example.org", "firstName": "Test", "lastName": "Clerk"}
    user |= {
        "enabled": True,
        "groups": ["billing", "it"],
        "credentials": [{"type": "password", "value": "pw"}],
    }
    realm = {"realm": "utility", "enabled": True, "groups": [{"name": "billing"}, {"name": "it"}]}
    realm |= {"clients": [client | {"protocolMappers": [mapper | {"config": config}]}], "users": [user]}
    (home / "data/import").mkdir(parents=True)
    (home / "data/import/utility-realm.json").write_text(json.dumps(realm))
    command = [home / "bin/kc.sh", "start-dev", "--import-realm", "--cache=local", "--http-host=127.0.0.1"]
    command += [f"--http-port={port}", f"--http-management-port={free_address().rpartition(':')[2]}"]
    environment = os.environ | {"JAVA_HOME": str(installed / "java/lib/jvm")}
    environment["JAVA_OPTS_APPEND"] = "-XX:TieredStopAtLevel=1"  # optimising costs more than a test saves
    with subprocess.Popen(
        command, env=environment, stdout=subprocess.PIPE, text=True, start_new_session=True
    ) as process:
        try:
            assert any("Listening on" in line for line in process.stdout), "Keycloak has not started"
            yield
        finally:
            os.killpg(process.pid, signal.SIGKILL)
