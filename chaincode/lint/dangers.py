"""The linter's tables: allowed and forbidden imports and names, finding codes, and remedies."""

from enum import StrEnum
from typing import Final

import msgspec


class Code(StrEnum):
    """Kinds of findings; `# lint-chaincode: allow CODE reason` on the line accepts one."""

    FLOAT = "FLOAT"
    CLOCK = "CLOCK"
    RANDOM = "RANDOM"
    SOCKET = "SOCKET"
    FILE = "FILE"
    ENVIRONMENT = "ENVIRONMENT"
    HASH = "HASH"
    SET_ORDER = "SET_ORDER"
    DYNAMIC = "DYNAMIC"
    GLOBAL = "GLOBAL"
    THREAD = "THREAD"
    FOREIGN = "FOREIGN"
    LOCALE = "LOCALE"
    RECURSION = "RECURSION"
    IMPORT = "IMPORT"
    RIGHTS = "RIGHTS"
    ALLOW = "ALLOW"
    SYNTAX = "SYNTAX"


REMEDIES = {
    Code.FLOAT: "calculate in integers of a stated unit; divide with //",
    Code.CLOCK: "take the block's time, ctx.block_time_s, and local dates from chaincode.api.dates",
    Code.RANDOM: "take ctx.block_hash or ctx.tx_id, or decide by ctx.position",
    Code.SOCKET: "take what is needed as an argument of the transaction",
    Code.FILE: "keep it in ctx.state, and announce it by ctx.emit",
    Code.ENVIRONMENT: "take it as an argument, or keep it in ctx.state",
    Code.HASH: "compare by value, or take hashlib.sha256 of the canonical bytes",
    Code.SET_ORDER: "go through sorted(...) without a key, or use a dict, which keeps its order",
    Code.DYNAMIC: "name the function or type in the source",
    Code.GLOBAL: "keep it in ctx.state; a module's values are constants",
    Code.THREAD: "do one thing after the other",
    Code.FOREIGN: "write it in Python",
    Code.LOCALE: "format in one fixed form, at the edge",
    Code.RECURSION: "go through it in a loop: versions of Python differ in how deep calls may go",
    Code.IMPORT: "import what the allow-list in chaincode/lint/dangers.py names",
    Code.RIGHTS: "this skips the roles of that contract; review it, and declare it with uses=[...]",
    Code.ALLOW: "write `# lint-chaincode: allow CODE reason` on the line of the finding, or remove it",
    Code.SYNTAX: "write it as Python 3.11 in UTF-8",
}


class Finding(msgspec.Struct, frozen=True, kw_only=True, order=True):
    """One risk of non-determinism at one place; lines and columns count from 1."""

    path: str
    line: int
    column: int
    code: Code
    message: str
    remedy: str

    def __str__(self) -> str:
        return f"{self.path}:{self.line}:{self.column} {self.code} {self.message} ({self.remedy})"


def words(text: str) -> frozenset[str]:
    """Return the set of a text's words."""
    return frozenset(text.split())


STANDARD: Final = words(
    "__future__ abc base64 binascii bisect collections contextlib copy dataclasses datetime "
    "enum functools hashlib heapq hmac itertools math operator re string struct textwrap "
    "typing typing_extensions"
)
"""Standard library modules that chaincode may import, except for the names in `FORBIDDEN_USES`."""

THIRD_PARTY: Final = words("msgspec")
"""Third-party packages that chaincode may import."""

VERIFIERS_THIRD_PARTY: Final = THIRD_PARTY | {"cryptography", "ecdsa"}
"""Third-party packages that modules of `identity` may import when chaincode imports those modules."""

_DANGERS = {
    Code.FLOAT: "cmath decimal fractions numbers numpy scipy statistics",
    Code.CLOCK: "calendar sched time timeit zoneinfo",
    Code.RANDOM: "random secrets uuid",
    Code.SOCKET: "aiohttp ftplib grpc http httpx imaplib poplib requests select selectors smtplib socket"
    " socketserver ssl urllib xmlrpc",
    Code.FILE: "bz2 configparser csv dbm fcntl fileinput glob gzip io lmdb logging lzma mmap pathlib"
    " shelve shutil sqlite3 tarfile tempfile tomllib zipfile",
    Code.ENVIRONMENT: "argparse gc getpass grp os platform posix pwd resource signal site"
    " subprocess sys sysconfig",
    Code.THREAD: "_thread asyncio concurrent contextvars multiprocessing queue threading",
    Code.FOREIGN: "_ctypes cffi ctypes",
    Code.LOCALE: "gettext locale",
    Code.DYNAMIC: "builtins code codeop importlib marshal pickle pkgutil runpy",
}
DANGEROUS_MODULES: Final = {module: code for code, modules in _DANGERS.items() for module in modules.split()}
"""Well-known forbidden modules, with the finding code for each. Other forbidden modules give `IMPORT`."""

EXACT_MATH: Final = words("isqrt gcd lcm comb perm factorial prod")
"""The functions of `math` that return integers for integer arguments."""

FORBIDDEN_USES: Final = {
    "hashlib.file_digest": Code.FILE,
    "operator.truediv": Code.FLOAT,
    "operator.itruediv": Code.FLOAT,
    "os.getrandom": Code.RANDOM,
    "os.urandom": Code.RANDOM,
}
"""Forbidden names inside allowed modules, by full dotted name, with the finding code for each."""

FORBIDDEN_BUILTINS: Final = {
    "float": Code.FLOAT,
    "complex": Code.FLOAT,
    "open": Code.FILE,
    "input": Code.FILE,
    "print": Code.FILE,
    "hash": Code.HASH,
    "id": Code.HASH,
    "eval": Code.DYNAMIC,
    "exec": Code.DYNAMIC,
    "compile": Code.DYNAMIC,
    "globals": Code.DYNAMIC,
    "locals": Code.DYNAMIC,
    "vars": Code.DYNAMIC,
    "breakpoint": Code.DYNAMIC,
    "__import__": Code.DYNAMIC,
    "__builtins__": Code.DYNAMIC,
}

FORBIDDEN_ATTRIBUTES: Final = {
    "__hash__": Code.HASH,
    "__truediv__": Code.FLOAT,
    "__globals__": Code.DYNAMIC,
    "__builtins__": Code.DYNAMIC,
    "__subclasses__": Code.DYNAMIC,
    "__code__": Code.DYNAMIC,
}

CLOCK_METHODS: Final = words("now utcnow today fromtimestamp")
"""Methods of `datetime`'s types that read the clock, or the machine's time zone."""

FLOAT_METHODS: Final = words("timestamp total_seconds")
"""Methods of dates and durations that return floats."""
