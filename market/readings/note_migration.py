"""Read the notes that earlier releases have stored, which are English text alone.

The patterns are those releases' sentences, so they never change.
"""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from market.readings.notes import MAX_MESSAGES, NoteContent
from wattloom.messages import message_of

_UNKNOWN: Final = re.compile("no home has the meter (.*?); ")
_AGAIN: Final = re.compile(r"When this is mended, put the file into (.*) again\.")
_FROM: Final = re.compile(r"This file came from (.*)\.")
_MORE: Final = "..."


def content_of_text(sentences: Sequence[str]) -> NoteContent:
    """Return what the text of a note says; its messages are the sentences as they are stored."""
    last = sentences[-1] if sentences else ""
    again = _AGAIN.fullmatch(last)
    origin = again or _FROM.fullmatch(last)
    folder = Path(origin[1] if origin else "")
    found = [_UNKNOWN.search(sentence) for sentence in sentences[:-1]] if again else []
    meters = [meter for each in found if each for meter in each[1].split(", ")]
    return NoteContent(
        messages=list(map(message_of, sentences[:MAX_MESSAGES])),
        uploaded_by=folder.name if folder.parts[-3:-1] == ("readings", "homes") else "",
        unknown_meters=[meter for meter in meters if meter != _MORE],
        has_more_unknown=_MORE in meters,
        has_other_faults=not all(found),
    )
