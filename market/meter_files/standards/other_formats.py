"""Detect known but unsupported file formats, so that the error message can name the format."""

import re
from typing import IO

from wattloom.messages import Message, Text
from wattloom.text import lenient_text, read_characters

START_BYTES = 4_096
"""Number of bytes at the start of a file that are used to detect its format."""

READABLE = Message(
    "ask for the readings as CSV, a workbook, MSCONS, ConsumptionRecord, SDAT, NEM12 or Green Button XML"
)
EDIFACT_MESSAGES = {
    "APERAK": Message("an acknowledgement"),
    "CONTRL": Message("a syntax report"),
    "INVOIC": Message("an invoice"),
    "ORDERS": Message("an order"),
    "PRICAT": Message("a price list"),
    "REMADV": Message("a payment advice"),
    "UTILMD": Message("master data"),
    "UTILTS": Message("time series or formulas"),
}
FAULTY_EDIFACT = Message("EDIFACT with other text or a faulty header before its first message")
BY_BYTES = {
    rb"\x89PNG|\xff\xd8\xff|GIF8[79]a": Message("a picture"),
    rb"7z\xbc\xaf|Rar!\x1a|BZh[1-9]1AY|\xfd7zXZ|\x28\xb5\x2f\xfd": Message(
        "an archive other than zip or gzip"
    ),
}
BY_START: dict[str, Text] = {
    r"%PDF-": Message("a PDF document"),
    r"PAR1\x15": Message("a Parquet file"),
    r"SQLite format 3": Message("an SQLite database"),
    r"-----BEGIN (PGP MESSAGE|PKCS7|CMS)": Message("an encrypted message"),
    r"(?i:(Return-Path|Received|MIME-Version|Delivered-To): )": Message("an e-mail"),
    r'\s*(\[\s*)*\{\s*"': "JSON",
    r"ISA\W00\W": "ANSI X12 EDI",
    r"MEPMD0[12],": Message("CMEP, the California Metering Exchange Protocol"),
    r"ZHV\|\w*\|D0\d{3}": Message("a British DTC data flow"),
    r"\s*/[A-Za-z]{3}\d.*\s+\d-\d:\d+\.\d+\.\d+\(": Message("a meter's P1 telegram (DSMR)"),
    r"(?ms)(?=.*(^|\{4:)\s?:20:).*^:34F:": Message("an interim bank statement (MT942)"),
    r"(?m)((?s:.*)(^|\{4:))?[ \t]*:20:.*\s+:2[15]:": Message("a bank statement (MT940)"),
    r"(?s).*UNH\+\w+\+[A-Z]{6}:\w+:": FAULTY_EDIFACT,
}
BY_HEADER = {
    (r"\bIN-[0-9]{18}\b", r"\bOUT-[0-9]{18}\b"): Message("a file of the Czech EDC (energy sharing)"),
    (
        r"buchung|valuta|wertstellung|verwendungszweck|avisierungstext|booking|value date|payee|counterparty"
        r"|transaction date|started date|date de (valeur|comptabilisation)|data (contabile|valuta)",
        r"betrag|umsatz|gutschrift|belastung|\bsoll\b|amount|\bdebit|\bcredit|montant|importo",
        r"^(?!.*(wh|kw)\b)",
    ): Message("a bank statement (CSV)"),
}
"""CSV formats by their patterns. A file has the format if one of its lines matches all of the patterns."""
BY_XML: dict[str, Text] = {
    r"^ESLBillingData": Message("Switzerland's ESL"),
    r"www\.strom\.ch": Message("a message of Switzerland's SDAT other than E66"),
    r"ebutilities\.at": Message("a message of Austria's ebUtilities"),
    r"urn:no:elhub": Message("an XML message of Norway's Elhub"),
    r"^\w+_MarketDocument ": Message("an IEC 62325 market document (ENTSO-E, DataHub)"),
    r"^MeterReadings ": "IEC 61968-9 MeterReadings",
    r"^aseXML ": Message("Australia's aseXML"),
    r"iso:20022": Message("a bank's file (ISO 20022)"),
    r"office:spreadsheet": Message("an Excel 2003 XML workbook"),
}
"""Format names, by a pattern that matches the XML root element and its attributes."""
ROOT = re.compile(r"<(?:[\w.-]+:)?([A-Za-z_][\w.-]*)([^<>]*)")


def edifact_name(kind: str) -> Text:
    """Return the name of an EDIFACT message type."""
    if kind not in EDIFACT_MESSAGES:
        return f"EDIFACT {kind}"
    return Message("EDIFACT %(kind)s (%(meaning)s)", kind=kind, meaning=EDIFACT_MESSAGES[kind])


def read_start(stream: IO[bytes]) -> bytes:
    """Return the first bytes of a file, which show its format."""
    return read_characters(stream, START_BYTES)


def name_by_start(start: bytes) -> Text:
    """Return the format's name from a file's first bytes; empty if it is unknown."""
    text = lenient_text(start)
    binary = (name for pattern, name in BY_BYTES.items() if re.match(pattern, start))
    textual = (name for pattern, name in BY_START.items() if re.match(pattern, text))
    return next(binary, "") or next(textual, "")


def name_by_header(start: bytes) -> Text:
    """Return the name of a CSV file's format, detected from its first bytes; empty if it is unknown."""
    rows = [line for line in lenient_text(start).splitlines() if len(re.findall("[;,\t]", line)) > 1]
    for patterns, name in BY_HEADER.items():
        if any(all(re.search(each, row, re.IGNORECASE) for each in patterns) for row in rows):
            return name
    return ""


def name_of_text_file(start: bytes) -> Text:
    """Return the name of a known text format, or "a CSV file" for any other table.

    The result is empty for XML and for all other content.
    """
    text = lenient_text(start)
    if text.lstrip().startswith("<"):
        return ""
    is_table = sum(len(re.findall("[;,\t]", line)) > 1 for line in text.splitlines()) > 1 and "\0" not in text
    return name_by_start(start) or name_by_header(start) or (Message("a CSV file") if is_table else "")


def root_of(text: str) -> str:
    """Return the name of an XML document's root without its prefix, a space, and its attributes."""
    root = ROOT.search(re.sub(r"<!--.*?-->", "", text[:10_000], flags=re.DOTALL))
    return "" if root is None else f"{root[1]} {root[2]}"


def known_xml(text: str) -> Text:
    """Return the name of an XML document's format; empty if it is none of these."""
    tag = root_of(text)
    return next((name for pattern, name in BY_XML.items() if re.search(pattern, tag)), "")
