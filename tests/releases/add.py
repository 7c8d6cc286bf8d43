"""`python -m tests.releases.add COMMIT`: record what this checkout stores and offers, as a release.

It takes some minutes, and needs CometBFT and PostgreSQL. Parts that an earlier run has finished are kept.
"""

import json
import shutil
import subprocess
import sys
import tempfile
from contextlib import chdir
from functools import partial
from pathlib import Path

from chaincode.installed import RULES
from tests.identity.postgres import running_postgres
from tests.releases import (
    looks,
    making,
    making_changes,
    making_consortia,
    making_markets,
    making_tariffs,
    vectors,
)
from tests.releases.shell import HERE, pack

ROOT = HERE.parents[1]


def module(name, *arguments):
    subprocess.run([sys.executable, "-m", f"tests.releases.{name}", *arguments], cwd=ROOT, check=True)


def rules():
    module("every_call", Path.cwd())
    module("vectors", Path.cwd() / "vectors.msgpack")
    version = max(RULES)
    Path("rules.json").write_text(
        json.dumps({"version": version, "functions": vectors.arguments_of(version)})
    )


def store(stored, name, make, look=None):
    """Make one part, and note what is seen of it in a copy, because looking may write."""
    if (stored / name).exists():
        return
    sys.stderr.write(f"storing {name}\n")
    with tempfile.TemporaryDirectory() as scratch:
        folder, copy = Path(scratch, "made", name), Path(scratch, "copy")
        folder.mkdir(parents=True)
        with chdir(folder):
            make()
        shutil.copytree(folder, copy)
        if look is not None:
            with chdir(copy):
                (folder / "seen.json").write_text(json.dumps(look(), indent=1))
        making.forget_machine(folder.parent)
        shutil.move(folder, stored / name)


def main(commit):
    out, stored = HERE / commit, ROOT / "build" / f"release-{commit}"
    if (out / "stored.tar.xz").exists():
        sys.exit(f"{out} exists: a release is recorded once")
    stored.mkdir(parents=True, exist_ok=True)
    store(stored, "tariffs", making_tariffs.tariffs, looks.tariffs)
    store(stored, "town", making.town, looks.town)
    store(stored, "valley", making.valley, looks.valley)
    store(stored, "network", making.network, looks.network)
    store(stored, "office", making_markets.office, looks.office)
    store(stored, "dropped", making_markets.dropped, looks.dropped)
    store(stored, "home", making_markets.home, looks.home)
    store(stored, "alone", making_markets.alone, looks.alone)
    store(stored, "joint", making_consortia.joint, looks.joint)
    store(stored, "plugin", making_consortia.plugin, looks.plugin)
    store(stored, "peers", making_markets.peers, looks.peers)
    store(stored, "batches", making_markets.batches, looks.batches)
    store(stored, "private", making_consortia.private, looks.private)
    store(stored, "staff", making_consortia.staff, looks.staff)
    store(stored, "late", making_changes.late, looks.late)
    store(stored, "moved", making_changes.moved, looks.moved)
    store(stored, "parts", making_markets.parts, looks.parts)
    with running_postgres() as postgres:
        town = partial(making.on_postgres, making.town, postgres, "records", "views", "accounts")
        store(stored, "town-postgres", town, looks.town)
        valley = partial(making.on_postgres, making.valley, postgres, "identity", "hold")
        store(stored, "valley-postgres", valley, looks.valley)
    store(stored, "rules", rules)
    if not (out / "surface").exists():
        module("surface", out)
    pack(stored, out / "stored.tar.xz")
    sys.stderr.write(
        f"commit {out}; rules {max(RULES)} are closed, so raise NEWEST_RULES to change a contract\n"
    )


if __name__ == "__main__":
    main(*sys.argv[1:]) if len(sys.argv) == 2 else sys.exit(__doc__)
