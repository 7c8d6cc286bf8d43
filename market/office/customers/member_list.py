"""Convert a member list from eegfaktura, with one row per metering point, to our own import table.

Its export has the sheet `Mitglieder`, and its template for imports `EEG Stammdaten`.
Source: eegfaktura-backend, database/excel.go.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import chain, islice
from typing import Final

from market.meter_files.tables.table import HEADER_WITHIN_LINES, Line
from market.office.cells import CellProblem, printable

COLUMNS: Final = {
    "Zählpunkt": ("zählpunkt",),
    "Energierichtung": ("bezugsrichtung", "energierichtung"),
    "Mitgliedsnummer": ("mitnr", "mitgliedsnr"),
    "Beginn": ("aktiviert", "registriertseit"),
    "Ende": ("deaktiviert",),
    "Vorname": ("name1",),
    "Nachname": ("name2",),
    "Straße": ("strasse",),
    "Hausnummer": ("hausnr", "hausnummer"),
    "PLZ": ("plz",),
    "Ort": ("ort",),
    "E-Mail": ("email",),
    "IBAN": ("iban",),
    "Kontoinhaber": ("kontoinhaber",),
    "Mandatsreferenz": ("mandatref",),
    "Mandatsdatum": ("mandatdat",),
    "UID": ("ust", "umsatzsteuernr"),
    "state": ("zpstatus", "zählpunktstatus"),
    "debit": ("debittype", "einzugsart"),
}
"""Maps our headings to eegfaktura's. If one occurs twice, the first is used; the second is the plant's."""
TARIFFS: Final = {"Tarif": ("zptarifname",), "Mitgliedstarif": ("mitgliedstarif",)}
"""The further headings for a market that bills by the official split."""
TREATMENT, FEE_PAID = "new_vat_treatment", "new_joining_fee_paid"
ADDRESS: Final = ("Straße", "Hausnummer", "PLZ", "Ort")
OF_POINT: Final = ("Zählpunkt", "Energierichtung", "Beginn")
FEED_IN: Final = "Einspeisezählpunkt"

NOT_JOINED: Final = frozenset({"NEW", "INIT", "PENDING", "APPROVED", "REJECTED", "INVALID", "ABORTED"})
FILLER: Final = "[### Leerzeile"
NO_DAY: Final = re.compile(r"\b(0001|2999|9999)\b")
"""The years by which eegfaktura says that there is no date."""

_Cells = dict[str, str]


def as_own_table(lines: Iterator[Line], notes: list[CellProblem], *, by_point: bool) -> Iterator[Line]:
    """Convert an eegfaktura member list to our headings; yield any other table's lines unchanged.

    Without `by_point`, a member's generator becomes the feed-in meter of one of the member's homes.
    What is left out is added to `notes`.
    """
    head = list(islice(lines, HEADER_WITHIN_LINES))
    at = next((at for at, (_, cells) in enumerate(head) if _is_header(cells)), None)
    if at is None:
        yield from chain(head, lines)
        return
    first, header = head[at]
    keys = [_key(cell) for cell in header]
    places = {
        ours: found[0]
        for ours, theirs in (COLUMNS | TARIFFS if by_point else COLUMNS).items()
        if (found := [keys.index(k) for k in theirs if k in keys])
    }
    body = [each for each in chain(head[at + 1 :], lines) if not each[1][0].startswith(FILLER)]
    if misfit := next((line for line, cells in body if len(cells) != len(header)), None):
        raise CellProblem(
            "line %(line)s has other cells than the heading; export the list again", line=misfit
        )
    for place, heading in enumerate(header):
        if heading and keys.index(keys[place]) not in places.values() and any(row[place] for _, row in body):
            notes.append(
                CellProblem("the column %(heading)s is not imported", heading=printable(heading[:100]))
            )
    rows = _members(
        [(line, {ours: cells[place] for ours, place in places.items()}) for line, cells in body], notes
    )
    headings = [each for each in places if each not in ("state", "debit", "Mitgliedsnummer")]
    if by_point:
        headings += _with_terms(rows, notes)
    else:
        rows = _homes(rows)
        headings.remove("Energierichtung")
    headings += ["Mitgliedsnummer" if by_point else FEED_IN, "Sprache"]
    if "Mitgliedsnummer" in places:
        headings.append("Kundennummer")
    yield first, headings
    yield from ((line, [cells.get(each, "") for each in headings]) for line, cells in rows)


def _key(heading: str) -> str:
    return re.sub(r"\W", "", heading[:100].casefold())


def _is_header(cells: Sequence[str]) -> bool:
    keys = set(map(_key, cells))
    return {"zählpunkt", "name1", "name2"} <= keys and not keys.isdisjoint(COLUMNS["Energierichtung"])


def _members(rows: Sequence[tuple[int, _Cells]], notes: list[CellProblem]) -> list[tuple[int, _Cells]]:
    """Return the rows of metering points that have joined, each with its member's ID and first address."""
    found = []
    addresses = dict[str, _Cells]()
    for line, cells in rows:
        if (state := cells.get("state", "").upper()) in NOT_JOINED:
            notes.append(
                CellProblem(
                    "line %(line)s is left out: its metering point has not joined (%(state)s)",
                    line=line,
                    state=state,
                )
            )
            continue
        cells |= {
            each: "" for each in ("Beginn", "Ende", "Mandatsdatum") if NO_DAY.search(cells.get(each, ""))
        }
        if (debit := cells.get("debit", "").upper()) == "B2B":
            notes.append(
                CellProblem(
                    "line %(line)s has a B2B mandate, which is left out; get a Core mandate", line=line
                )
            )
        if debit not in ("", "CORE") or not cells.get("Mandatsreferenz"):
            cells |= {"Mandatsreferenz": "", "Mandatsdatum": ""}
        address = {each: cells.get(each, "") for each in ADDRESS}
        member = "|".join((cells["Vorname"], cells["Nachname"], cells.get("Mitgliedsnummer") or str(address)))
        cells["Kundennummer"] = cells.get("Mitgliedsnummer", "")
        cells |= addresses.setdefault(member, address) | {"Mitgliedsnummer": member, "Sprache": "de"}
        found.append((line, cells | {"Energierichtung": cells["Energierichtung"] or "CONSUMPTION"}))
    return found


def _with_terms(rows: Sequence[tuple[int, _Cells]], notes: list[CellProblem]) -> list[str]:
    """Add the joining fee and VAT columns that an eegfaktura list implies; return their headings."""
    producers = [cells for _, cells in rows if cells["Energierichtung"].upper() == "GENERATION"]
    firms = [cells for cells in producers if cells.get("UID")]
    for _, cells in rows:
        cells[FEE_PAID] = "ja"
    for cells in firms:
        cells[TREATMENT] = "at-reverse-charge"
    notes.append(CellProblem("members who move over are charged no joining fee; their pages can change that"))
    if firms:
        notes.append(CellProblem("producers with a VAT ID get reverse charge, as in eegfaktura; check that"))
    if len(firms) < len(producers):
        notes.append(
            CellProblem("the list has no VAT treatment of producers without a VAT ID; choose theirs")
        )
    return [FEE_PAID, TREATMENT] if firms else [FEE_PAID]


def _homes(rows: Sequence[tuple[int, _Cells]]) -> list[tuple[int, _Cells]]:
    """Attach each generator to a home of the same member that has none yet, or make it a separate home."""
    homes = [each for each in rows if each[1]["Energierichtung"].upper() != "GENERATION"]
    free: dict[str, list[_Cells]] = {}
    for _, cells in homes:
        free.setdefault(cells["Mitgliedsnummer"], []).append(cells)
    for line, cells in rows:
        if cells["Energierichtung"].upper() == "GENERATION":
            own = {column: cell for column, cell in cells.items() if cell and column not in OF_POINT}
            fitting = (
                each
                for each in free.get(cells["Mitgliedsnummer"], ())
                if FEED_IN not in each
                and own.items() <= each.items()
                and each.get("Ende") == cells.get("Ende")
            )
            if (home := next(fitting, None)) is None:
                homes.append((line, cells))
            else:
                home[FEED_IN] = cells["Zählpunkt"]
    return sorted(homes, key=lambda each: each[0])
