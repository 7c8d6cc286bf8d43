"""Write every generated file, or with `--check` fail when a stored one differs from what would be generated.

A new generator is a function that writes below the folder that it is handed, at the paths that the files have
in the repository, and one entry in `GENERATORS`.
"""

import argparse
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import grpc_tools  # type: ignore[import-untyped]
import msgspec
from grpc_tools import protoc

ROOT = Path(__file__).resolve().parent.parent
ROOMS = ("identity", "market", "network")
"""The packages that define messages."""
WELL_KNOWN_PROTOS = Path(grpc_tools.__file__).parent / "_proto"
PLUGINS = Path(
    sys.executable
).parent  # mypy-protobuf's plugins stand beside the interpreter, not always on PATH


class Generator(NamedTuple):
    """What writes a family of files, and the patterns that match all of that family in the repository."""

    write: Callable[[Path], None]
    owns: tuple[str, ...]


def write_protobuf(out: Path) -> None:
    """Compile every `.proto` of the package to messages and stubs; to gRPC code where it has a service."""
    protos = sorted(path.relative_to(ROOT) for room in ROOMS for path in (ROOT / room).rglob("*.proto"))
    services = [path for path in protos if _has_service(ROOT / path)]
    _run_protoc(protos, f"--python_out={out}", *_stubs("mypy", out))
    if services:
        _run_protoc(services, f"--grpc_python_out={out}", *_stubs("mypy_grpc", out))


def write_reference(out: Path) -> None:
    """Write the reference pages from the code that they describe."""
    # Imported here because they need the protobuf code, which may be about to be made.
    from reference.commands import command_pages
    from reference.contracts import contract_pages
    from reference.files import home_settings_page, network_file_page, profile_fields_page, tariff_fields_page
    from reference.gateway import gateway_page, identity_page
    from reference.models import quantities_page
    from reference.python_api import python_pages
    from reference.routes import routes_page
    from reference.settings import settings_page

    pages = {
        **contract_pages(),
        **command_pages(),
        **python_pages(),
        "interfaces/gateway-api.md": gateway_page(ROOT),
        "homes/home-settings.md": home_settings_page(),
        "interfaces/identity-api.md": identity_page(ROOT),
        "models/model-quantities.md": quantities_page(),
        "operation/network-file.md": network_file_page(),
        "interfaces/portal-api.md": routes_page(),
        "homes/profile-fields.md": profile_fields_page(),
        "market/settings.md": settings_page(),
        "files/tariff-fields.md": tariff_fields_page(),
    }
    for name, text in pages.items():
        file = out / "docs" / "reference" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text, encoding="utf-8")


def write_empty_chunk_roots(out: Path) -> None:
    """Write the hashes from which the state tree of a new ledger starts."""
    from network.application.rules import RuleBook
    from network.state.trees import EMPTY_CHUNK_ROOTS, empty_chunk_roots

    path = out / "network" / "state" / EMPTY_CHUNK_ROOTS.name
    path.parent.mkdir(parents=True, exist_ok=True)
    roots = {contract: empty_chunk_roots(contract) for contract in RuleBook().stores}
    path.write_bytes(msgspec.json.format(msgspec.json.encode(roots)) + b"\n")


GENERATORS = (
    Generator(
        write_protobuf,
        owns=tuple(
            f"{room}/**/*_pb2{end}" for room in ROOMS for end in (".py", ".pyi", "_grpc.py", "_grpc.pyi")
        ),
    ),
    Generator(write_empty_chunk_roots, owns=("network/state/empty_chunk_roots.json",)),
    Generator(
        write_reference,
        owns=tuple(
            f"docs/reference/{name}.md"
            for name in (
                "interfaces/client-api",
                "commands",
                "commands/*",
                "interfaces/contract-api",
                "contracts",
                "functions/*",
                "interfaces/gateway-api",
                "homes/home-settings",
                "interfaces/identity-api",
                "models/model-quantities",
                "operation/network-file",
                "interfaces/portal-api",
                "homes/profile-fields",
                "market/settings",
                "files/tariff-fields",
            )
        ),
    ),
)


def _has_service(path: Path) -> bool:
    return any(line.startswith("service ") for line in path.read_text(encoding="utf-8").splitlines())


def _stubs(plugin: str, out: Path) -> tuple[str, str]:
    return f"--plugin=protoc-gen-{plugin}={PLUGINS / f'protoc-gen-{plugin}'}", f"--{plugin}_out=quiet:{out}"


def _run_protoc(protos: list[Path], *options: str) -> None:
    includes = (f"-I{ROOT}", f"-I{WELL_KNOWN_PROTOS}")
    if protoc.main(["protoc", *includes, *options, *(str(ROOT / path) for path in protos)]) != 0:
        sys.exit("protoc refused the definitions above")


def stale_files(fresh: Path) -> list[str]:
    """Name the stored files that are missing, differ from those below `fresh`, or have lost their source."""
    generated = {path.relative_to(fresh) for path in fresh.rglob("*") if path.is_file()}
    owned = {
        path.relative_to(ROOT) for each in GENERATORS for pattern in each.owns for path in ROOT.glob(pattern)
    }
    differing = {path for path in generated if not _same(ROOT / path, fresh / path)}
    return sorted(str(path) for path in differing | (owned - generated))


def _same(stored: Path, fresh: Path) -> bool:
    return stored.is_file() and stored.read_bytes() == fresh.read_bytes()


def main() -> None:
    """Generate into the repository, or into a temporary folder to compare."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="write nothing; list stale files and fail")
    if not parser.parse_args().check:
        for generator in GENERATORS:
            generator.write(ROOT)
        return
    with tempfile.TemporaryDirectory() as folder:
        for generator in GENERATORS:
            generator.write(Path(folder))
        stale = stale_files(Path(folder))
    if stale:
        sys.exit(
            "\n".join(["These files are stale; run `make generate` (and remove what has no source):", *stale])
        )


if __name__ == "__main__":
    main()
