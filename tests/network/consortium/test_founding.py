import json
import shutil
import stat
import time

import msgspec
import pytest
from msgspec.structs import replace

from identity import files
from identity.certificates import Authority
from identity.credentials import load_pem
from identity.tls import TlsAuthority
from network.consortium import founding, gateways
from network.consortium.add_node import _peers
from network.consortium.assembly import assemble, read_founding
from network.consortium.checks import require_node, with_free_ports
from network.consortium.errors import FolderError, FoundingRefused
from network.consortium.founding import confirm, prepare, review
from network.consortium.gateways import gateway_addresses
from network.consortium.layout import NetworkFolder, NodeFolder
from network.consortium.new_node import NodeKey, NodeKeys
from network.consortium.parts import Part, file_text, read_file, sign_part
from network.consortium.spec import parse_spec
from tests.network.consortium.shell import assert_mistake, run

NAMES = ("north", "east", "south", "west")
AGREED = """
chain_id: valley
organisations:
- {name: north, host: north.example}
- {name: east, host: east.example, observers: 1}
- {name: south, host: south.example}
- {name: west, host: west.example}
"""


def prepare_all(path, text=AGREED, names=NAMES, **options):
    return [prepare(parse_spec(text), name, path / name, **options) for name in names]


@pytest.fixture(scope="module")
def parts(tmp_path_factory):
    """Return four parts in their folders, which no test changes."""
    return prepare_all(tmp_path_factory.mktemp("founders"))


@pytest.fixture
def north(parts, tmp_path):
    return shutil.copytree(parts[0].parent, tmp_path / "north")


@pytest.fixture
def founding_file(parts, tmp_path):
    assert run("assemble", *parts, "--out", tmp_path / "founding.json").exit_code == 0
    return tmp_path / "founding.json"


def contents(path):
    return {each.relative_to(path): each.read_bytes() for each in path.rglob("*") if each.is_file()}


def written(path, document):
    path.write_bytes(file_text(document))
    return path


def signed_again(part_path, *, terms=None, tls=None, keys=None):
    """Return a part that its true owner has signed with something else in it."""
    folder, part = NetworkFolder(part_path.parent), read_file(part_path, Part)
    founder = part.signed.founder
    return sign_part(
        terms or part.terms,
        authority=Authority.load(folder.organisation_path(founder.organisation)),
        tls=tls or TlsAuthority.load(folder.tls_path),
        keys=keys or {node.name: NodeKeys.generate() for node in founder.nodes},
        now_s=founder.made_at_s,
    )


def test_anybody_assembles_the_same_bytes_in_any_order_at_any_time(
    parts, founding_file, tmp_path, monkeypatch
):
    later_s = time.time() + 86_400
    monkeypatch.setattr(time, "time", lambda: later_s)
    assert run("assemble", *reversed(parts), parts[0], "--out", tmp_path / "again.json").exit_code == 0
    assert (tmp_path / "again.json").read_bytes() == founding_file.read_bytes()


def test_all_confirm_one_genesis_and_each_holds_only_its_own_keys(parts, founding_file, tmp_path):
    folders = [shutil.copytree(part.parent, tmp_path / part.parent.name) for part in parts]
    (agreed,) = {
        json.loads(run("review", each, founding_file, "--json").stdout)["genesis_hash"] for each in folders
    }
    for each in folders:
        assert run("confirm", each, founding_file, "--genesis-hash", agreed).exit_code == 0
    networks = [NetworkFolder.open(each) for each in folders]
    nodes = [node for network in networks for node in network.nodes()]
    assert [node.name for node in nodes] == ["north-1", "east-1", "east-observer-1", "south-1", "west-1"]
    for node in nodes:
        require_node(node)
        assert node.genesis().hash.hex() == agreed
    assert f"{NodeKey.load(nodes[4].node_key_path).node_id}@west.example:7541" in nodes[0].settings().peers
    roots = tuple(TlsAuthority.load(network.tls_path).certificate for network in networks)
    assert len(set(roots)) == 4
    for name, network in zip(NAMES, networks, strict=True):
        assert [each.name for each in network.organisations_path.iterdir()] == [name]
        assert load_pem(network.gateway_roots_path) == roots
    secrets = [path for each in folders for kind in ("*key.json", "*.key") for path in each.rglob(kind)]
    assert len({path.read_bytes() for path in secrets}) == len(secrets) == 4 * 3 + 5 * 3
    assert {stat.S_IMODE(path.stat().st_mode) for path in secrets} == {0o600}


def test_a_founder_reaches_the_others_gateways_and_peers(north, parts):
    found = assemble(parts)
    network = confirm(north, found, genesis_hash=found.file.genesis_hash)
    assert gateway_addresses(network, "north")[:3] == [
        "north.example:7500",
        "east.example:7510",
        "east.example:7520",
    ]
    own = network.node("north-1").settings()
    assert set(_peers(network, [own])) > set(own.peers)


def test_a_review_says_what_is_agreed_and_changes_nothing(north, founding_file):
    before = contents(north)
    shown = run("review", north, founding_file)
    assert "observer east-observer-1 on east.example, gateway port 7520" in shown.stdout
    assert "a block needs 3 of 4 validators, so 1 may fail or lie" in shown.stdout
    assert "nobody else can without a vote" in shown.stdout
    assert "may issue up to 10,000,000 of the currency" in shown.stdout
    assert shown.stdout.splitlines()[-1] == f"genesis hash {read_founding(founding_file).genesis.hash.hex()}"
    assert "warning" not in shown.stderr
    assert contents(north) == before


def test_a_review_does_not_hide_what_is_dangerous(tmp_path):
    text = """
    organisations: [{name: north, validators: 3}, east]
    observers: open
    rpc_host: 192.0.2.9
    accounts: [{party_id: east.eve, free_nano: 1500000000}]
    market_clock: {start: 2012-11-10T09:00:00+10:00, speed: 60}
    """
    out = tmp_path / "founding.json"
    run("assemble", *prepare_all(tmp_path, text, NAMES[:2], plugins={"board": 2}), "--out", out)
    shown = run("review", tmp_path / "east", out).output
    for words in (
        "EVERYBODY",
        "192.0.2.9",
        "east.eve begins with 1.5 of",
        "test ledger",
        "contract board, version 2",
    ):
        assert words in shown
    assert "north has 3 of 4 validators: it can stop the ledger alone" in shown


@pytest.mark.parametrize(
    "field", ["organisation", "made_at_s", "ca_certificate", "tls_root", "nodes", "terms", "signatures"]
)
def test_a_part_that_was_altered_is_refused(parts, tmp_path, field):
    part, other = json.loads(parts[0].read_bytes()), json.loads(parts[3].read_bytes())["signed"]["founder"]
    if field == "terms":
        part["terms"]["network"]["organisations"][0]["host"] = "elsewhere.example"
    elif field == "signatures":
        part["signed"]["signatures"].pop()
    else:
        part["signed"]["founder"][field] = {**other, "made_at_s": other["made_at_s"] + 9}[field]
    altered, out = tmp_path / "altered.json", tmp_path / "founding.json"
    altered.write_text(json.dumps(part))
    assert_mistake(
        run("assemble", altered, *parts[1:], "--out", out), "altered.json", "altered after it was signed"
    )
    assert not out.exists()


def test_a_swapped_part_is_noticed_by_its_owner_and_by_the_hash(parts, north, tmp_path):
    (forged,) = prepare_all(tmp_path / "stranger", names=["north"])
    swapped, true = assemble([forged, *parts[1:]]), assemble(parts)
    with pytest.raises(FoundingRefused, match="it was swapped"):
        review(north, swapped)
    shutil.copy(forged, north)
    with pytest.raises(FoundingRefused, match="it was swapped"):
        confirm(north, swapped, genesis_hash=swapped.file.genesis_hash)
    with pytest.raises(FoundingRefused, match="different founding files"):
        confirm(parts[1].parent, swapped, genesis_hash=true.file.genesis_hash)
    assert not (parts[1].parent / "genesis.json").exists()


def test_the_genesis_hash_covers_hosts_and_tls_roots(parts, tmp_path):
    keys = {"north-1": NodeKeys.generate()}
    other = TlsAuthority.create("north TLS", not_before_s=int(time.time()))
    hashes = {
        assemble(
            [written(tmp_path / "north.json", signed_again(parts[0], keys=keys, tls=tls)), *parts[1:]]
        ).genesis.hash
        for tls in (None, None, other)
    }
    assert len(hashes) == 2
    (alone,) = prepare_all(tmp_path, "organisations: [north]", ["north"])
    terms = read_file(alone, Part).terms
    moved = replace(
        terms, network={**terms.network, "organisations": [{"name": "north", "host": "x.example"}]}
    )
    hashes = {
        assemble([written(tmp_path / "north.json", signed_again(alone, keys=keys, terms=each))]).genesis.hash
        for each in (terms, moved)
    }
    assert len(hashes) == 2


def test_a_founding_file_that_was_altered_is_refused(north, founding_file):
    text = founding_file.read_text()
    founding_file.write_text(text.replace('"listed"', '"open"'))
    assert_mistake(run("review", north, founding_file), "altered after it was signed")
    founding_file.write_text(json.dumps({**json.loads(text), "genesis_hash": "0" * 64}))
    assert_mistake(
        run("confirm", north, founding_file, "--genesis-hash", "0" * 64), "do not make the genesis"
    )


def test_other_terms_are_named_by_their_field(parts, north, tmp_path):
    others = prepare_all(tmp_path / "others", f"{AGREED}observers: open")
    with pytest.raises(
        FoundingRefused, match=r"others/north/north.part.json was .* 'observers' is 'open', not 'listed'"
    ):
        assemble([others[0], *parts[1:]])
    with pytest.raises(FoundingRefused, match="other terms than north has signed: 'observers' is 'open'"):
        review(north, assemble(others))


def test_parts_that_make_no_network_are_refused(parts, tmp_path):
    with pytest.raises(FoundingRefused, match="no part of east, west"):
        assemble([parts[0], parts[2]])
    with pytest.raises(FoundingRefused, match="two different parts of north"):
        assemble([*parts, written(tmp_path / "second.json", signed_again(parts[0]))])
    keys = NodeKeys.generate()
    for words, changes in {
        "other nodes than": {"keys": {"east-1": keys, "east-2": NodeKeys.generate()}},
        "east-observer-1 has a key of east-1": {"keys": {"east-1": keys, "east-observer-1": keys}},
        "names another organisation": {"tls": TlsAuthority.load(parts[0].parent / "tls")},
    }.items():
        with pytest.raises(FoundingRefused, match=words):
            assemble(
                [parts[0], written(tmp_path / "east.json", signed_again(parts[1], **changes)), *parts[2:]]
            )
    twice = "{organisations: [north], accounts: [{party_id: north.a}, {party_id: north.a}]}"
    with pytest.raises(FoundingRefused, match="no node could start"):
        assemble(prepare_all(tmp_path, twice, ["north"]))


def test_more_tls_roots_than_clients_read_are_refused_before_anybody_confirms(parts, monkeypatch):
    monkeypatch.setattr(files, "MAX_FILE_BYTES", 2_000)
    with pytest.raises(FoundingRefused, match="TLS roots have more than"):
        assemble(parts)


def test_a_part_from_the_future_is_not_confirmed(parts, north, tmp_path):
    early = prepare_all(tmp_path, names=["west"], now_s=int(time.time()) + 86_400)
    with pytest.raises(FoundingRefused, match=r"west is dated \d+ s in the future"):
        review(north, assemble([*parts[:3], *early]))


def test_an_interrupted_confirmation_starts_no_node_and_can_be_repeated(parts, north, monkeypatch):
    found = assemble(parts)
    with monkeypatch.context() as patch:
        patch.setattr(founding, "sync_tree", lambda _: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            confirm(north, found, genesis_hash=found.file.genesis_hash)
    with pytest.raises(FolderError, match="no confirmed genesis yet"):
        NetworkFolder.open(north)
    require_node(confirm(north, found, genesis_hash=found.file.genesis_hash.upper()).node("north-1"))


def test_a_confirmed_folder_keeps_its_genesis_and_its_last_vote(parts, north, tmp_path):
    found = assemble(parts)
    confirm(north, found, genesis_hash=found.file.genesis_hash)
    NodeFolder(north / "nodes" / "north-1").signing_state_path.write_text('{"height":"7","round":0,"step":3}')
    before = contents(north)
    confirm(north, found, genesis_hash=found.file.genesis_hash)
    other = assemble([*parts[:3], *prepare_all(tmp_path, names=["west"])])
    with pytest.raises(FoundingRefused, match="confirmed another genesis"):
        confirm(north, other, genesis_hash=other.file.genesis_hash)
    assert contents(north) == before


def test_mistakes_are_reported_in_a_sentence(parts, north, founding_file, tmp_path):
    spec, out = tmp_path / "consortium.yaml", tmp_path / "out.json"
    spec.write_text(AGREED)
    assert_mistake(run("prepare", tmp_path / "a", "--spec", spec, "--organisation", "hill"), "north, east")
    assert_mistake(run("prepare", north, "--spec", spec, "--organisation", "north"), "is not empty")
    assert_mistake(run("up", north), "network confirm")
    assert_mistake(run("review", tmp_path, founding_file), "network prepare")
    assert_mistake(run("review", north, parts[0]), "is not a founding file")
    assert_mistake(run("assemble", *parts, "--out", founding_file), "exists already")
    for content in (
        b"",
        b"\xff\xfe{",
        b"[" * 100_000,
        spec.read_bytes(),
        founding_file.read_bytes(),
        bytes(5 << 20),
    ):
        (tmp_path / "part").write_bytes(content)
        assert_mistake(run("assemble", tmp_path / "part", "--out", out), "is not a part")
    (tmp_path / "part").write_bytes(msgspec.json.encode({"format": 2}))
    assert_mistake(run("assemble", tmp_path / "part", "--out", out), "has format 2")


def test_a_part_survives_the_way_through_an_editor(parts, tmp_path):
    (tmp_path / "part").write_bytes(b"\xef\xbb\xbf" + parts[0].read_bytes().replace(b"\n", b"\r\n"))
    assert assemble([tmp_path / "part", *parts[1:]]) == assemble(parts)


def test_a_lost_node_is_not_restored_while_nobody_tells_what_its_key_has_signed(tmp_path, monkeypatch):
    monkeypatch.setattr(gateways, "ASK_S", 0.1)
    spec = with_free_ports(parse_spec("organisations: [north, east]"))
    found = assemble([prepare(spec, name, tmp_path / name) for name in NAMES[:2]])
    network, backup = (
        confirm(tmp_path / "north", found, genesis_hash=found.file.genesis_hash),
        tmp_path / "backup",
    )
    assert run("backup", network.path, "north-1", "--out", backup, "--with-keys").exit_code == 0
    shutil.rmtree(network.node("north-1").path)
    assert_mistake(run("restore", network.path, backup), "no gateway tells", "--others-are-down")
    assert run("restore", network.path, backup, "--others-are-down").exit_code == 0
    require_node(network.node("north-1"))
