import io

import pytest

from wattloom.text import encoding_of, lenient_text, read_characters

ENCODINGS = ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "cp1252"]


@pytest.mark.parametrize("encoding", ENCODINGS)
@pytest.mark.parametrize("padding", ["", "1"], ids=["one length", "another length"])
@pytest.mark.parametrize(
    "text",
    [
        "name: Zoë\n",
        "id;name\r\n1;ÄÖÜ\r\n",
        "id;name\r\n1;„Haus“ Müller, 5 €\r\n",
        "UNA:+.? 'UNB+UNOC:3+1:500+2:500'NAD+MS+Öz'QTY+220:0.1'",
        "t,v\n" + "2026-01-01 00:00,0.25\n" * 300 + "Größe",
    ],
    ids=lambda text: text[:20],
)
def test_short_and_technical_texts_are_read_as_written(text, padding, encoding):
    data = (padding + text).encode(encoding)
    assert data.decode(encoding_of(data)) == padding + text


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_a_text_in_another_script_is_read_as_written(encoding):
    data = "Παπαδόπουλος;王\n".encode(encoding)
    assert data.decode(encoding_of(data)) == "Παπαδόπουλος;王\n"


@pytest.mark.parametrize("end", [b"", b"\n"])
def test_bytes_of_an_unknown_encoding_keep_their_codes(end):
    assert lenient_text(b"LOC+172+M\x81ller'" + end).strip() == "LOC+172+M\ufffdller'"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("size", [2, 4, 6, 8])
def test_a_block_ends_with_a_whole_character(encoding, size):
    text = "aü€😀 and more"
    block = read_characters(io.BytesIO(text.encode(encoding)), size)
    assert size <= len(block) < len(text.encode(encoding))
    assert text.startswith(block.decode(encoding))
