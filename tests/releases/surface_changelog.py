"""Which breaks of the last release's interfaces the changelog's section "Unreleased" does not name yet.

One line must name a break in backticks: a command, a route, a contract function, a gRPC type or a Python
name, together with the flag, field or member if only that has changed. What is gone covers all its parts.
"""

import re
from collections.abc import Iterable
from typing import NamedTuple

from tests.releases.surface_interfaces import ROOT, Facts

PLACEHOLDER = re.compile(r"<[^>]*>|\{[^}]*\}|(?<=/)[A-Z_]+\b")


class Name(NamedTuple):
    """What the changelog has to name: an interface, and the part of it that has changed, if any."""

    interface: str
    part: str = ""

    def words(self) -> set[str]:
        return _words(f"{self.interface} {self.part}") - {"wattloom"}

    def __str__(self) -> str:
        return f"`{self.part}` of `{self.interface}`" if self.part else f"`{self.interface}`"


def unreleased() -> str:
    text = (ROOT / "CHANGELOG.md").read_text("utf-8")
    return text.partition("\n## Unreleased\n")[2].partition("\n## ")[0]


def unnamed(breaks: Iterable[str], kind: str, today: Facts, changelog: str) -> dict[Name, list[str]]:
    """Return the breaks of a list that no line names, by the name that they need.

    `today` is today's list of that kind, or that of the commands for printed JSON.
    """
    lines = [_words(" ".join(re.findall(r"`([^`]+)`", line))) for line in changelog.splitlines()]
    found: dict[Name, list[str]] = {}
    for line in sorted(breaks):
        subject = line.partition(": ")[0]
        name = NAME_OF[kind.partition("-")[0]](subject, today)
        if not any(name.words() <= words for words in lines):
            found.setdefault(name, []).append(line)
    return found


def advice(missing: dict[Name, list[str]]) -> str:
    """Say which lines the changelog needs."""
    lines = [
        "Programs that follow the last release's manual would fail. Undo that, unless users gain by it.",
        'If they do, complete these lines and add them to "Changes that affect programs" under "Unreleased"',
        "in CHANGELOG.md:",
    ]
    for name, breaks in missing.items():
        lines += ["", f"- {name} is gone or has changed. WHAT TO DO INSTEAD."]
        lines += [f"    ({each})" for each in breaks[:3]]
    return "\n".join(lines)


def _words(text: str) -> set[str]:
    """Split at spaces and at the dots of names. A route is one word, with `*` for each parameter."""
    found = set()
    for word in text.split():
        if word.startswith("/"):
            found.add(PLACEHOLDER.sub("*", word.partition("?")[0]))
        else:
            found.update(re.findall(r"[\w-]+", word))
    return found


def _field(path: str) -> str:
    """Return the last field of a path such as `$.homes[].name`; nothing for the whole value."""
    fields = re.findall(r"\.(\w+)", path)
    return fields[-1] if fields else ""


def _command(subject: str, today: Facts) -> Name:
    line, _, path = subject.partition(" $")
    command, flags = re.fullmatch(r"(.*?)((?: --?\w.*| argument \d+)?)", line).groups()
    words = command.split()
    for end in range(2, len(words) + 1):
        if (above := " ".join(words[:end])) not in today:
            return Name(above)
    if flags.startswith(" argument"):
        return Name(command)
    gone = [flag for flag in flags.split() if f"{command} {flag}" not in today]
    return Name(command, gone[0] if gone else _field(path) or flags.strip())


def _route(subject: str, _: Facts) -> Name:
    route, _, path = subject.partition(" $")
    return Name(route.split()[1], _field(path))


def _contract_function(subject: str, _: Facts) -> Name:
    function, _, path = subject.partition(" ")
    return Name(function, _field(path))


def _grpc_type(subject: str, today: Facts) -> Name:
    package, name = re.fullmatch(r"\w+ ([a-z\d.]+)\.([A-Z].*)", subject).groups()
    has_package = any(f" {package}." in each for each in today)
    return Name(name if has_package else package)


def _python_name(subject: str, _: Facts) -> Name:
    name, _, member = subject.partition(":")[2].partition(".")
    return Name(name, member)


NAME_OF = {
    "commands": _command,
    "printed": _command,
    "portal": _route,
    "contracts": _contract_function,
    "grpc": _grpc_type,
    "python": _python_name,
}
