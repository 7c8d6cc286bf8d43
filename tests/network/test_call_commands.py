"""`wattloom submit`, `query` and `account` on a running ledger."""

import json

import pytest
from typer.testing import CliRunner

from identity.tls import TlsIdentity
from network.client import Client, CommitUnknown
from network.gateway import GatewayThread
from tests.network.community import Community, running
from wattloom.cli import app

MEMBERS = {"ann": "home", "ben": "home", "bank": "settlement-agent", "office": "registrar"}


def run(*words, exit_code=0, stdin=None):
    done = CliRunner().invoke(app, [str(word) for word in words], input=stdin)
    assert done.exit_code == exit_code, done.output
    return done.stdout if exit_code == 0 else done.stderr


@pytest.fixture(scope="module")
def town(tmp_path_factory):
    """The folder of a town whose ledger is served: Ben has money, Ann has no account yet."""
    path = tmp_path_factory.mktemp("town")
    community = Community()
    folder = community.create_ledger(path / "ledger", accounts=("ben",))
    for name, role in MEMBERS.items():
        community.member(name, role).save(path / "keys" / name)
    with (
        running(folder) as engine,
        GatewayThread(engine, tls=TlsIdentity.load(folder.tls_path)) as gateway,
    ):
        (path / "market.toml").write_text(f'[ledger]\naddress = "{gateway.address}"\n')
        yield path


def test_a_transaction_shows_its_result_and_on_request_its_events(town):
    opened = run("submit", "accounts:open", '{"party_id": "hills.ann"}', "--town", town, "--as", "ann")
    assert "hills.ann" in opened
    mint = ("submit", "accounts:mint", "-", "--town", town, "--as", "bank", "--events")
    amount = json.dumps({"party_id": "hills.ann", "amount_nano": 2_500_000_000})
    table = run(*mint, stdin=amount)
    assert "accounts:minted" in table
    assert "amount 2.50" in table
    told = json.loads(run(*mint, "--json", stdin=amount))
    assert told["result"]["free_nano"] == 5_000_000_000
    assert [event["event"] for event in told["events"]] == ["accounts:minted"]
    assert told["height"] > 1


def test_an_account_is_shown_to_its_home_and_to_its_settlement_agent(town):
    own = run("account", "--town", town, "--as", "ben")
    assert "1000000.00" in own
    told = json.loads(run("account", "ben", "--town", town, "--as", "bank", "--json"))
    assert (told["party_id"], told["balance_nano"]) == ("hills.ben", 10**15)
    assert "FORBIDDEN" in run("account", "hills.ben", "--town", town, "--as", "ann", exit_code=1)


def test_a_query_shows_records_as_a_table_and_takes_its_argument_from_a_file(town, tmp_path):
    home = tmp_path / "home.json"
    home.write_text('{"party_id": "hills.ann", "limit_wh": 5000}')
    office = ("--town", town, "--as", "office")
    run("submit", "registry:register_home", f"@{home}", *office)
    homes = run("query", "registry:list_homes", '{"organisation": "hills"}', *office)
    assert ["hills.ann", "5.00", "kWh"] in [line.split() for line in homes.splitlines()]
    assert run("query", "auction:list_markets", *office) == "nothing\n"


def test_a_refusal_of_the_ledger_ends_the_command(town):
    mint = ("submit", "accounts:mint", '{"party_id": "hills.ann", "amount_nano": 1}')
    assert "settlement-agent" in run(*mint, "--town", town, "--as", "ann", exit_code=1)


def test_a_contract_that_is_not_installed_here_is_left_to_the_ledger_to_judge(town):
    told = run("submit", "songs:sing", '{"loud": true}', "--town", town, "--as", "ann", exit_code=1)
    assert "no installed contract has songs:sing" in told


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        (("submit", "accounts:mnit", "{}"), "accounts has no function 'mnit': did you mean accounts:mint?"),
        (("submit", "accounts:total"), "accounts:total is a query, which `wattloom query` calls"),
        (("submit", "auction:clear"), "which the ledger alone calls"),
        (("submit", "acounts"), "there is no contract 'acounts': choose from accounts, auction"),
        (("submit", "accounts:open", "[1]"), "this is not a JSON object"),
        (("submit", "accounts:open", "{"), "this is not valid JSON"),
        (("submit", "accounts:open", "[" * 100_000), "this is not valid JSON"),
        (("submit", "accounts:open", "@missing.json"), "missing.json: No such file"),
        (("submit", "existence:open_epoch", '{"now": true}'), "takes no argument"),
        (
            ("submit", "accounts:open", '{"party_id": "ann"}'),
            "party_id: is wrong; expected string (organisation.",
        ),
    ],
)
def test_a_mistake_is_refused_before_a_ledger_is_asked(words, sentence, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert sentence in run(*words, exit_code=2)


def test_functions_are_listed_and_explained_without_a_ledger(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert "registry:register_home" in run("submit")
    queries = run("query", "metering")
    assert "metering:read_bill" in queries
    assert "registry" not in queries
    told = run("submit", "registry:register_home")
    assert "energy in an hour, whole watt-hours; 0 to 10^6" in told
    assert """wattloom submit registry:register_home '{"party_id": "north.ann", "limit_wh": 1000}'""" in told


def test_an_unknown_outcome_warns_against_repeating_the_command(town, monkeypatch):
    def unanswered(*_):
        raise CommitUnknown("no answer", tx_id="ab", raw=b"", valid_until_s=0)

    monkeypatch.setattr(Client, "submit", unanswered)
    pay = ("submit", "accounts:transfer", '{"payee": "hills.ann", "amount_nano": 1}')
    assert "could execute it twice" in run(*pay, "--town", town, "--as", "ben", exit_code=1)
