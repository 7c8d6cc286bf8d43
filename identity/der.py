"""Write and split DER values, without OpenSSL. Source: ITU-T X.690, 8 and 10."""

from typing import Final, NamedTuple

BOOLEAN: Final = 0x01
INTEGER: Final = 0x02
BIT_STRING: Final = 0x03
OCTET_STRING: Final = 0x04
OBJECT_IDENTIFIER: Final = 0x06
UTF8_STRING: Final = 0x0C
SEQUENCE: Final = 0x30
SET: Final = 0x31


def tlv(tag: int, content: bytes) -> bytes:
    """Encode a DER value: the tag, the length in its shortest form, and the content."""
    size = len(content)
    if size < 0x80:
        return bytes((tag, size)) + content
    length = size.to_bytes((size.bit_length() + 7) // 8, "big")
    return bytes((tag, 0x80 | len(length))) + length + content


def encode_integer(number: int) -> bytes:
    """Encode an INTEGER that is not negative."""
    return tlv(INTEGER, number.to_bytes(number.bit_length() // 8 + 1, "big"))


class Value(NamedTuple):
    """One DER value. Its methods raise `ValueError` if it has another type or is malformed."""

    tag: int
    content: bytes

    @property
    def encoded(self) -> bytes:
        """The value with its tag and length."""
        return tlv(self.tag, self.content)

    def expect(self, tag: int) -> bytes:
        """Return the content, which must have this tag."""
        if self.tag != tag:
            raise ValueError(f"expected the tag {tag}, found {self.tag}")
        return self.content

    def parts(self, tag: int = SEQUENCE) -> list["Value"]:
        """Return the values inside a constructed value."""
        return split(self.expect(tag))

    def integer(self) -> int:
        """Read an INTEGER."""
        return int.from_bytes(self.expect(INTEGER), "big", signed=True)

    def oid(self) -> str:
        """Read an OBJECT IDENTIFIER in its dotted form."""
        content = self.expect(OBJECT_IDENTIFIER)
        if not 0 < len(content) < 64 or content[-1] & 0x80:
            raise ValueError("the object identifier is cut off or too long")
        arcs = [0]
        for byte in content:
            arcs[-1] = arcs[-1] << 7 | byte & 0x7F
            if byte < 0x80:
                arcs.append(0)
        first = min(arcs[0] // 40, 2)
        return ".".join(map(str, [first, arcs[0] - 40 * first, *arcs[1:-1]]))


def split(data: bytes) -> list[Value]:
    """Split consecutive values; raise `ValueError` unless each has its right length in the shortest form."""
    values = []
    while data:
        tag, size = data[:2]
        start = 2
        if size >= 0x80:
            start += size - 0x80
            size = int.from_bytes(data[2:start], "big")
        value = Value(tag, data[start : start + size])
        if value.encoded != data[: start + size]:
            raise ValueError("the length is wrong, or not in its shortest form")
        values.append(value)
        data = data[start + size :]
    return values


def read(data: bytes) -> Value:
    """Read exactly one value; raise `ValueError` otherwise."""
    (value,) = split(data)
    return value
