"""Both images are built on a stand-in for their base, and run the compose files' services and the add-on."""

import json
import re
import shutil
from contextlib import ExitStack, closing

import pytest
import yaml

from tests.deploy.containers import PAIRING_CODE, THREE_SERVICES, run, until
from tests.deploy.images import Images, Service
from tests.docs.pages import ROOT
from tests.market.home_app.addon.supervisor import ADDON_TOKEN, PREFIX

pytestmark = pytest.mark.soak  # the short forms are in `test_containers.py`

USER = 10001


@pytest.fixture(scope="module")
def images(containers, tmp_path_factory):
    folder = tmp_path_factory.mktemp("images")
    try:
        with closing(Images(folder)) as images:
            images.add_base()
            images.build("deploy/Containerfile", "wattloom")
            images.build("Dockerfile", "add-on")
            yield images
    finally:
        shutil.rmtree(folder)


@pytest.fixture
def data(tmp_path):
    """The host's folder of the containers, made as the manual says."""
    run(
        "install",
        "-d",
        "-m",
        "700",
        "-o",
        str(USER),
        "-g",
        str(USER),
        tmp_path / "data",
        tmp_path / "data/backups",
    )
    return tmp_path / "data"


@pytest.fixture
def create(images, tmp_path):
    """Return a function that makes a `Service`, which is killed after the test."""
    with ExitStack() as stack:

        def create(name, settings):
            service = Service(images, settings, tmp_path / f"{name}.log")
            stack.callback(service.kill)
            return service

        yield create


def services_of(file, **variables):
    """Return the services of a compose file, with its variables or their defaults filled in."""
    text = re.sub(r"\$\{(\w+):[-?](.*?)\}", lambda it: str(variables.get(it[1], it[2])), file.read_text())
    return yaml.safe_load(text)["services"]


@pytest.fixture
def compose(create, data):
    """The services of `deploy/compose.yaml`, by name."""
    file = ROOT / "deploy/compose.yaml"
    services = services_of(file, WATTLOOM_DATA=data, WATTLOOM_URL="http://localhost:8470")
    return {name: create(name, service) for name, service in services.items()}


def bring_up(*services):
    for each in services:
        each.start()
    for each in services:
        each.wait_until_healthy()


@pytest.fixture
def invitation(compose):
    """Start a market with one home, and its portal; return the link that invites the home."""
    compose["backup"].run("wattloom market init town --time-zone Europe/Vienna")
    show = "wattloom market recovery-code town"
    compose["backup"].run(f"sh -c '{show} | {show} --confirm'")
    compose["backup"].run("wattloom market add-home town home0001 --meter AT0010001 --battery-kwh 10")
    bring_up(compose["market"], compose["portal"])
    return compose["backup"].run("wattloom market invite town home0001").strip()


def test_market_portal_and_backup_run_without_privileges_on_a_read_only_root(
    images, compose, invitation, data
):
    market, backup = compose["market"], compose["backup"]
    assert market.run("id -u").strip() == str(USER)
    assert "CapBnd:\t0000000000000000" in market.run("cat /proc/self/status")
    assert "Read-only file system" in market.attempt("touch /var/tmp/file").stderr
    assert "town.home0001" in market.wait_for("wattloom account home0001 --town town --as bank")
    assert 'name="password"' in run(*images.on_loopback, "curl", "-fsS", invitation)
    backup.run()
    [file] = (data / "backups").iterdir()
    assert json.loads(backup.run(f"wattloom market verify-backup backups/{file.name} --json"))["homes"] == 1
    compose["portal"].stop()
    market.stop()


def test_identity_service_and_hold_node_run_from_their_profiles(compose, create, data):
    once = compose["backup"]
    for line in THREE_SERVICES:
        once.run("wattloom " + line.format(gateway="127.0.0.1:7460", holds="127.0.0.1:7490"))
    service = services_of(ROOT / "deploy/compose.yaml", WATTLOOM_DATA=data)["hold"]
    ledger = create("ledger", service | {"command": ["wattloom", "ledger", "serve", "ledger"]})
    ledger.start()
    ledger.wait_for("wattloom hold register hold --as admin")
    assert "north" in once.run("wattloom hold open-term hold --as admin")
    bring_up(compose["identity"], compose["hold"])
    address = "--service 127.0.0.1:7470 --tls-ca identity/tls/tls-ca.pem"
    once.run(f"wattloom identity enrol meter --out enrolled {address}")
    for each in (compose["hold"], compose["identity"], ledger):
        each.stop()


def test_a_validator_runs_from_its_exported_compose_file_with_the_images_engine(compose, create, data):
    once = compose["backup"]
    (data / "network.yaml").write_text("organisations: [north]\n")
    once.run("wattloom network init valley --spec network.yaml")
    once.run("wattloom network export valley services")
    exported = data / "services/compose.yaml"
    exported.write_text(exported.read_text().replace("/srv/wattloom", str(data)))  # the folder on the host
    node = create("node", services_of(exported)["north-1"])
    bring_up(node)

    def height():
        status = once.attempt("wattloom network status valley --json")
        return json.loads(status.stdout)["nodes"][0]["height"]

    until(height, "the first block")
    node.stop()


def test_the_add_on_serves_its_set_up_and_runs_a_paired_agent(images, invitation, create, tmp_path):
    """No Home Assistant answers here, so the agent is paired by the command line, and has no devices."""
    (tmp_path / "add-on").mkdir()
    service = {
        "image": "add-on",
        "volumes": [f"{tmp_path / 'add-on'}:/data"],
        "environment": [f"SUPERVISOR_TOKEN={ADDON_TOKEN}"],
        "extra_hosts": ["supervisor:127.0.0.1"],
    }
    add_on = create("add-on", service)
    port = yaml.safe_load((ROOT / "config.yaml").read_text())["ingress_port"]

    def page(path):
        options = ("--retry", "10", "--retry-connrefused", "--header", f"X-Ingress-Path: {PREFIX}")
        return run(*images.on_loopback, "curl", "-fsS", *options, f"http://127.0.0.1:{port}/{path}")

    add_on.start()
    assert json.loads(page("set-up.json"))["stage"] == "pair"
    assert 'name="code"' in page("set-up")
    add_on.stop()

    code = run(*images.on_loopback, "bash", "-euo", "pipefail", "-c", f"LINK={invitation}{PAIRING_CODE}")
    add_on.run(f"wattloom home init /data/home --portal http://localhost:8470 --code {code} --no-ask")
    add_on.start()
    assert json.loads(add_on.wait_for("wattloom home status /data/home --json"))["home"] == "town.home0001"
    assert json.loads(page("set-up.json"))["stage"] == "done"
    assert "<h1" in page("today")
    add_on.stop()
