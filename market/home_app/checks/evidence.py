"""The folder in which an agent keeps the evidence of wrong bills. Only the family deletes it."""

from datetime import date
from functools import reduce
from pathlib import Path
from typing import Final

import msgspec

from identity import files
from identity.errors import KeyFileError
from market.agents.pairing import SettledDay
from market.agents.wording import both
from market.home_app.checks.results import digest_of
from wattloom.logs import log
from wattloom.messages import Message, Text

EVIDENCE: Final = "evidence"

MAX_BYTES: Final = 20 << 20
"""Size from which the folder takes no more, so that a portal cannot fill a memory card."""


def save_evidence(home: Path, day: date, shown: SettledDay | None, proof: bytes, *, source: str) -> Message:
    """Save a proof beside the bill that the portal has sent, and return what the family should do.

    `source` names who has given the proof. The first proof against a bill is never replaced.
    """
    folder = home / EVIDENCE
    stem = f"{day}-{digest_of(shown)[:8] or 'missing'}"
    file = folder / f"{stem}-{source}-proof.json"
    try:
        files.make_folder(folder)
        if not file.exists() and sum(each.stat().st_size for each in folder.iterdir()) < MAX_BYTES:
            files.replace(folder / f"{stem}-shown.json", msgspec.json.encode(shown), mode=files.PRIVATE)
            files.replace(file, proof, mode=files.PRIVATE)
    except (OSError, KeyFileError) as error:  # a full disk must not hide the fault
        log.warning("the evidence of a wrong bill cannot be saved", reason=str(error))
    if not file.exists():
        return Message(
            "tell your utility. The evidence could not be saved, because %(folder)s takes no more",
            folder=folder,
        )
    # `wattloom bill check` reads only the portal's proof, so a gateway's must not hide it.
    names: list[Text] = [*sorted((each.name for each in folder.glob(f"{stem}-*-proof.json")), reverse=True)]
    proofs = reduce(both, names)
    return Message("tell your utility. The evidence is in %(folder)s: %(files)s", folder=folder, files=proofs)
