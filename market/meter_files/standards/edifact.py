"""The syntax of EDIFACT (ISO 9735): cut a stream into segments, and these into elements and components.

pydifact parses segments at some 25 microseconds each, and a town's month has millions. So the stream is cut
in bulk, a reader has each distinct segment parsed once, and one of plain codes and numbers is only split.
"""

import re
from collections.abc import Iterator
from functools import lru_cache
from typing import IO, NamedTuple

from pydifact import Characters, Parser, Tokenizer

from market.meter_files.curves.recording import Recording
from market.meter_files.tables import table
from wattloom.messages import Message, figure
from wattloom.text import lenient_text, read_characters

START = re.compile(r"\s*(?:UNA(?P<signs>[^\w\s]{2}[.,][^\w\n][ *^]?[^\w\s])|UN[BH]\+)")
DEFAULT_SIGNS = ":+.? '"
"""Separators of components and elements, decimal mark, release character, a reserved one, terminator."""
PADDING = " \t\0\x1a\ufeff\xef\xbb\xbf"
"""Characters ignored between segments: blanks, end-of-file marks, and byte order marks of joined files."""
MAX_SEGMENT = 10_000
"""Longest segment, in characters."""
AGAIN = Message("ask the sender for the file again")


class Segment(NamedTuple):
    """An EDIFACT segment, as a tuple of elements with their components; the first element is the tag."""

    elements: tuple[tuple[str, ...], ...]

    def at(self, element: int, component: int = 0) -> str:
        """Return a component; empty if it is left out."""
        try:
            return self.elements[element][component]
        except IndexError:
            return ""


def signs_of(start: str) -> str | None:
    """Return the EDIFACT service characters from the start of a text; None if it is not EDIFACT."""
    found = START.match(start)
    if found is None:
        return None
    signs = found["signs"] or DEFAULT_SIGNS
    signs = f"{signs[:4]} {signs[-1]}"  # editors drop the reserved blank
    return signs if len({signs[at] for at in (0, 1, 3, 5)}) == 4 else None


def segment_texts(recording: Recording, stream: IO[bytes], signs: str) -> Iterator[tuple[int, list[str]]]:
    """Yield blocks of segments without terminators, each with its first segment's number; UNA is 1.

    Raises
    ------
    DataError : the file or a segment is too long, or the last segment has no end
    """
    release = signs[3].strip()
    end = signs[5]
    rest = ""
    number = 1
    size = 0
    while data := read_characters(stream, table.READ_BYTES):
        if (size := size + len(data)) > table.MAX_BYTES:
            raise table.too_long(recording.file, table.MAX_BYTES)
        # Some senders break lines at a fixed width, within segments.
        text = rest + lenient_text(data).replace("\r", "").replace("\n", "")
        if number == 1:  # without its reserved blank, UNA would release its own terminator
            text = text.replace(f"UNA{signs[:4]}{end}", f"UNA{signs}", 1)
        texts = text.split(end)
        if release and release + end in text:
            texts = _rejoined(texts, release, end)
        rest = texts.pop()
        yield number, texts
        number += len(texts)
        if len(rest) > MAX_SEGMENT:
            problem = Message("has a segment of over %(count)s characters", count=figure(MAX_SEGMENT, ","))
            raise recording.fail(number, None, problem, AGAIN)

    if rest.strip(PADDING):
        problem = Message("is cut off within the segment %(text)s", text=repr(rest[:20]))
        raise recording.fail(number, None, problem, AGAIN)


def _rejoined(pieces: list[str], release: str, end: str) -> list[str]:
    """Rejoin the pieces that were split at an escaped segment terminator, which is ordinary text."""
    texts = list[str]()
    parts = list[str]()
    for piece in pieces[:-1]:
        parts.append(piece)
        if (len(piece) - len(piece.rstrip(release))) % 2 == 0:
            texts.append(end.join(parts))
            parts.clear()
    return [*texts, end.join([*parts, pieces[-1]])]


@lru_cache
def _plain(signs: str) -> re.Pattern[str]:
    """Return a pattern that matches segments without escaped characters or empty components."""
    word = f"[^{re.escape(signs[:2] + signs[3] + signs[5])}]+"
    return re.compile(f"(?!UNA)[A-Z]{{3}}(?:[{re.escape(signs[:2])}]{word})+")


@lru_cache(maxsize=4_096)
def parse_segment(text: str, signs: str) -> Segment:
    """Return the elements of one of `segment_texts`."""
    if _plain(signs).fullmatch(text):
        return Segment(tuple([tuple(each.split(signs[0])) for each in text.split(signs[1])]))
    text = text.lstrip(PADDING)
    characters = Characters.from_str(signs)
    if signs[3] == " ":  # the sender uses no release character
        characters = characters.with_control_character("escape_character", "\uffff")
    if text.startswith("UNA"):
        return Segment((("UNA",), (text[3:],)))
    tokens = Tokenizer().get_tokens(text + signs[5], characters)
    elements = next(Parser().convert_tokens_to_raw_segments(tokens), [])
    return Segment(tuple(tuple(each) if isinstance(each, list) else (each or "",) for each in elements))
