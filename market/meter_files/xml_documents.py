"""Parse the XML that banks, grid operators and exchanges send, within limits."""

import codecs
import sys
from typing import Final
from xml.etree.ElementTree import Element, TreeBuilder
from xml.parsers import expat

from wattloom.errors import WattloomError
from wattloom.messages import Message

MAX_DEPTH: Final = 50


class XmlRefused(WattloomError):
    """A document is invalid or exceeds a limit; `line` counts from 1."""

    def __init__(self, problem: Message, line: int) -> None:
        super().__init__(problem)
        self.problem = problem
        self.line = line


def run_parser(parser: expat.XMLParserType, document: str | bytes) -> None:
    """Give a whole document to a parser that has its handlers. May raise `XmlRefused`."""

    def refuse(*_declaration: object) -> None:
        raise XmlRefused(Message("declares a document type"), parser.CurrentLineNumber)

    parser.buffer_text = True
    parser.StartDoctypeDeclHandler = refuse  # its entities could read files, or fill the memory
    try:
        parser.Parse(document.lstrip(), True)
    except expat.ExpatError as error:
        raise XmlRefused(Message("is not valid XML"), error.lineno) from error


def parse_xml(document: str | bytes, *, max_elements: int = sys.maxsize) -> Element:
    """Return the root of a document, with tags that have no namespace. May raise `XmlRefused`."""
    builder = TreeBuilder()
    parser = expat.ParserCreate()
    depth = elements = 0

    def begin(tag: str, attributes: dict[str, str]) -> None:
        nonlocal depth, elements
        depth += 1
        elements += 1
        if depth > MAX_DEPTH:
            problem = Message("nests more than %(count)s elements", count=MAX_DEPTH)
            raise XmlRefused(problem, parser.CurrentLineNumber)
        if elements > max_elements:
            problem = Message("has more than %(count)s elements", count=max_elements)
            raise XmlRefused(problem, parser.CurrentLineNumber)
        builder.start(tag.rpartition(":")[2], attributes)

    def end(tag: str) -> None:
        nonlocal depth
        depth -= 1
        builder.end(tag.rpartition(":")[2])

    parser.StartElementHandler = begin
    parser.EndElementHandler = end
    parser.CharacterDataHandler = builder.data
    try:
        run_parser(
            parser, document.removeprefix(codecs.BOM_UTF8) if isinstance(document, bytes) else document
        )
    except (LookupError, ValueError) as error:
        raise XmlRefused(Message("names an encoding that cannot be read"), 1) from error
    return builder.close()
