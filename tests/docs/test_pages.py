import re
import runpy
import subprocess
from collections import Counter
from functools import cache

import pytest
import typer
from typer.testing import CliRunner

from chaincode.testing import MemoryLedger, caller
from tests.docs.pages import ROOT, Page, pages
from tests.support.needs import missing
from wattloom.cli import LazyCommand, app

PAGES = pages()
PACKAGES = ("benchmarks", "chaincode", "identity", "loadtest", "market", "network", "wattloom")
SOURCES = (".py", ".proto", ".yaml")

MACHINE = re.compile(
    r"(?<![\w.~-])/(?:(?:work|root|Users|mnt|media|private)/"
    r"|home/(?!appliances/|devices/|keys/)[\w.-]+/)"  # not pages
    r"|(?:pypi\.org|pythonhosted\.org|npmjs\.\w+|crates\.io|goproxy\.\w+|proxy\.golang\.org)"
)
ADDRESS = re.compile(r"(?<![\w.])(?:\d{1,3}\.){3}\d{1,3}(?![\w.])")
EXAMPLE_ADDRESSES = re.compile(r"127\.|0\.0\.0\.0$|192\.0\.2\.|198\.51\.100\.|203\.0\.113\.")


def each(items):
    return pytest.mark.parametrize("page", items, ids=lambda page: page.name)


@cache
def anchors_of(path):
    return set(Page(path).anchors())


@cache
def linked_anchors():
    return {target.partition("#")[2] for page in PAGES for target in page.links()}


@each(PAGES)
def test_every_link_leads_somewhere(page):
    broken = []
    for target in page.links():
        path, _, anchor = target.partition("#")
        if "://" in path:
            continue
        linked = (page.path.parent / path).resolve() if path else page.path
        if not linked.exists() or (anchor and anchor not in anchors_of(linked)):
            broken.append(target)
    assert broken == []


@each(PAGES)
def test_no_two_headings_share_an_anchor(page):
    shared = [anchor for anchor, times in Counter(page.anchors()).items() if times > 1]
    assert not linked_anchors().intersection(shared)


def commands():
    """Return every command's words to the options that it has."""
    found = {}

    def walk(command, words):
        command = command.load() if isinstance(command, LazyCommand) else command
        options = {option for each in command.params for option in (*each.opts, *each.secondary_opts)}
        found[words] = options | {"--help"}
        for name in command.list_commands(None) if hasattr(command, "list_commands") else ():
            walk(command.get_command(None, name), (*words, name))

    walk(typer.main.get_command(app), ())
    return found


COMMANDS = commands()
CALL = re.compile(r"(?:^|[\s`(/&|])wattloom ((?:[^\n`|&)]|\\\n)*)")
SERVICE = re.compile(r" (?=(?:market|identity|hold|ledger) )")
"""Where the command begins of which `wattloom unit` writes the unit."""
CODE = re.compile(r"`([^`\n]+)`")


def calls(page):
    """Return the words of every call of `wattloom` in a page's shell blocks and in its inline code."""
    texts = [block.text for block in page.blocks() if block.language in ("sh", "ini", "text")]
    texts += [span for span in CODE.findall(page.text) if span.startswith("wattloom ")]
    found = [call for text in texts for call in CALL.findall(text)]
    return [
        part.split() for call in found for part in (SERVICE.split(call) if call[:5] == "unit " else [call])
    ]


@each([page for page in PAGES if calls(page) and page.path.name != "CHANGELOG.md"])
def test_every_command_that_is_mentioned_exists_with_its_options(page):
    """The changelog is left out, because it names the commands that were removed."""
    for words in calls(page):
        command = max((known for known in COMMANDS if known == tuple(words[: len(known)])), key=len)
        further = words[len(command) :]
        is_group = any(known[:-1] == command for known in COMMANDS if known)
        assert not (is_group and further and not further[0].startswith("-")), " ".join(words)
        options = {word.partition("=")[0] for word in further if word.startswith("--")}
        assert options <= COMMANDS[command], " ".join(words)


MAKE = re.compile(r"(?:^|`)make ([a-z]+)", re.MULTILINE)
TARGETS = set(re.findall(r"^([a-z]+):", (ROOT / "Makefile").read_text("utf-8"), re.MULTILINE))


@each([page for page in PAGES if MAKE.search(page.text)])
def test_every_make_target_that_is_mentioned_exists(page):
    code = [block.text for block in page.blocks()] + [f"`{span}" for span in CODE.findall(page.text)]
    assert {target for text in code for target in MAKE.findall(text)} <= TARGETS


def test_the_readme_names_its_two_commands():
    assert MAKE.findall(Page(ROOT / "README.md").blocks()[0].text) == ["serve", "test"]


def test_the_contract_in_the_readme_passes_the_linter_and_runs(tmp_path):
    [source] = [block.text for block in Page(ROOT / "README.md").blocks() if block.language == "python"]
    file = tmp_path / "pledges.py"
    file.write_text(source)
    assert CliRunner().invoke(app, ["lint-chaincode", str(file)]).exit_code == 0

    names = runpy.run_path(str(file))
    ledger = MemoryLedger([names["pledges"]])
    ledger.submit(caller("riverside.ann", "home"), "pledges:pledge", names["Pledge"](energy_wh=500))
    assert [event.name for event in ledger.events] == ["pledged"]


def test_every_page_is_in_an_index():
    indexes = [page for page in PAGES if page.path.name in {"index.md", "commands.md", "contracts.md"}]
    listed = {
        (index.path.parent / link.partition("#")[0]).resolve() for index in indexes for link in index.links()
    }
    manual = {page.path for page in PAGES if page.name.startswith("docs/")}
    assert manual - listed == {ROOT / "docs" / "index.md"}


@each([page for page in PAGES if page.name.startswith("docs/decisions/0")])
def test_a_decision_has_context_choice_and_cost_alone(page):
    parts = re.findall(
        r"^(?:## |\*\*)(Context|Choice|Cost|Measured|Tried|Alternatives)\b", page.text, re.MULTILINE
    )
    assert parts == ["Context", "Choice", "Cost"]


def test_every_page_that_the_code_names_exists():
    sources = [path for package in PACKAGES for path in (ROOT / package).rglob("*") if path.suffix in SOURCES]
    named = {name for path in sources for name in re.findall(r"\bdocs/[\w/-]+\.md", path.read_text("utf-8"))}
    assert named
    assert [name for name in named if not (ROOT / name).exists()] == []


def test_no_file_names_a_machine_a_registry_or_an_address():
    if not (ROOT / ".git").exists():
        missing("the list of tracked files; work in a git clone")
    listed = subprocess.run(["git", "ls-files", "-z"], cwd=ROOT, capture_output=True, check=True, text=True)
    found = []
    for name in filter(None, listed.stdout.split("\0")):
        path = ROOT / name
        if path == ROOT / "LICENSE" or not path.is_file():
            continue
        try:
            text = path.read_text("utf-8")
        except UnicodeDecodeError:
            continue  # no text
        found += [f"{name}: {match}" for match in MACHINE.findall(text)]
        text = re.sub(r"==[\d.]+", "", text)  # a pinned version of four numbers is no address
        text = re.sub(r'"2\.5\.(4|29)\.\d+"', "", text)  # nor is the OID of an X.509 attribute or extension
        found += [
            f"{name}: {address}" for address in ADDRESS.findall(text) if not EXAMPLE_ADDRESSES.match(address)
        ]
    assert found == []
