"""Names in any script, with Debian's Noto fonts and without."""

import re
import subprocess

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from chaincode.api.records import encode
from market.billing.pdf.fonts import choose_fonts
from market.billing.pdf.invoice_pdf import draw_invoice
from market.billing.pdf.paper import PdfDocument
from market.billing.pdf.particulars import missing_fonts
from market.commands.bill.main import app
from tests.market.billing.hamlet import CUSTOMERS
from tests.market.billing.papers import printed, read_pdf, sample
from tests.support.needs import poppler

ARABIC, HEBREW, THAI = "محمد", "דוד", "น้ำใจ"
NAMES = ("Γιώργος", "Дмитрий", ARABIC, HEBREW, "王秀英", "さくら", "김민준", "लक्ष्मी", THAI, "Nguyễn", "بڑے")


def named(folder, *lines):
    return sample(folder, customer=replace(CUSTOMERS.homes["ann"], name=lines[0], address=lines[1:]))


def written(text):
    """Return a page with a text, and the glyphs that the page uses."""
    with PdfDocument("en", text) as paper:
        paper.add_page()
        paper.put(text, size=12)
        used = [glyph.glyph_name for font in paper.fonts.values() for glyph, _ in font.subset.items()]
        unknown = [code for font in paper.fonts.values() for code in font.missing_glyphs]
        return bytes(paper.output()), {*used, *unknown}


@pytest.fixture
def no_system_fonts(tmp_path, monkeypatch):
    for name in ("HOME", "XDG_DATA_HOME", "XDG_DATA_DIRS"):
        monkeypatch.setenv(name, str(tmp_path))


def test_names_of_every_script_print_and_the_file_is_the_same_each_time(tmp_path):
    issued = named(tmp_path, *(" ".join(NAMES[at : at + 2]) for at in range(0, len(NAMES), 2)))
    pdf = draw_invoice(issued, "ann-17.csv")
    assert missing_fonts([issued]) == "", "run tools/install_services.sh"
    assert set("".join(NAMES)) <= set(read_pdf(pdf))
    assert pdf == draw_invoice(issued, "ann-17.csv")
    assert len(pdf) < 100_000


def test_arabic_letters_are_joined():
    _, glyphs = written(ARABIC)
    assert {"uniFEE3", "uniFEA4", "uniFEE4", "uniFEAA"} <= glyphs  # initial, medial, medial and final form


@pytest.mark.parametrize(
    ("text", "lengths"), [("אב גדה 1", [1, 3, 2]), ("Haifa אב גדה 1 Port", [5, 1, 3, 2, 4])]
)
def test_hebrew_and_its_numbers_run_from_right_to_left(text, lengths):
    pdf, _ = written(text)
    boxes = subprocess.run(
        [poppler("pdftotext"), "-bbox", "-", "-"], input=pdf, capture_output=True, check=True
    )
    words = re.findall(r'<word xMin="([\d.]+)"[^>]*>(\w+)<', boxes.stdout.decode())
    assert [len(word) for _, word in sorted(words, key=lambda each: float(each[0]))] == lengths


def test_a_thai_vowel_that_shaping_splits_keeps_both_parts():
    _, glyphs = written(THAI)
    assert {"uni0E32", "uni0E4D"} <= {str(each).split(".")[0] for each in glyphs}


def test_a_script_that_the_main_font_has_in_part_gets_one_font_so_that_it_joins():
    letters = choose_fonts("بڑے").letters
    assert [font.file.name for font in letters] == ["NotoSansArabic-Regular.ttf"]


@pytest.mark.usefixtures("no_system_fonts")
def test_a_missing_font_is_reported_with_its_remedy_and_no_box_is_printed(tmp_path):
    assert missing_fonts([named(tmp_path, "Γιώργος", "Дмитрий", ARABIC, HEBREW)]) == ""
    (tmp_path / "fonts").mkdir()
    (tmp_path / "fonts" / "NotoSansCJK-Regular.ttc").write_bytes(b"damaged")
    issued = named(tmp_path, "Li 王")
    assert re.search("王.* ann .*apt install fonts-noto-core fonts-noto-cjk", str(missing_fonts([issued])))
    assert "Li [U+738B]" in printed(issued)


def test_an_invoice_is_drawn_again_once_its_font_is_there(tmp_path, monkeypatch):
    stored, pdf = tmp_path / "17.json", tmp_path / "ann-17.pdf"
    stored.write_bytes(encode(named(tmp_path, "Li 王")))
    pdf.write_bytes(b"as sent")

    def draw(invoice=stored, to=pdf):
        return CliRunner().invoke(app, ["draw", str(invoice), "--to", str(to)])

    with monkeypatch.context() as bare:
        for name in ("HOME", "XDG_DATA_HOME", "XDG_DATA_DIRS"):
            bare.setenv(name, str(tmp_path))
        assert "fonts-noto-cjk" in draw().output
    assert "ends in .pdf" in draw(to=stored).output
    assert "is not an invoice" in draw(invoice=pdf).output
    (contract := tmp_path / "contract.pdf").write_bytes(b"signed")
    assert "exists already" in draw(to=contract).output
    assert contract.read_bytes() == b"signed"
    assert pdf.read_bytes() == b"as sent"
    assert draw().exit_code == 0
    assert re.search("Li ?王", read_pdf(pdf.read_bytes()))


def test_rare_characters_and_invisible_signs_do_not_stop_an_invoice(tmp_path):
    issued = named(tmp_path, "\U00020bb7田葛\U000e0100", "\u180b", "\N{ZERO WIDTH SPACE}")
    assert missing_fonts([issued]) == ""
    assert "\U00020bb7田葛" in printed(issued)


@pytest.mark.parametrize("name", ["Ann Müller", "Łukasz Dvořák", "Ann Дмитрий 王"])
def test_prepared_fonts_give_the_same_pixels_and_text_as_fonts_that_fpdf2_cuts(tmp_path, monkeypatch, name):
    def pixels(pdf):
        command = [poppler("pdftoppm"), "-gray", "-r", "150", "-"]
        return subprocess.run(command, input=pdf, capture_output=True, check=True).stdout

    issued = named(tmp_path, name)
    draw_invoice(named(tmp_path, "Xaver Quiß"), "xaver-16.csv")
    prepared = draw_invoice(issued, "ann-17.csv")
    monkeypatch.setattr("market.billing.pdf.paper.add_prepared_font", PdfDocument._add_as_file)
    usual = draw_invoice(issued, "ann-17.csv")
    assert len(pixels(usual)) > 1_000_000
    assert pixels(prepared) == pixels(usual)
    assert read_pdf(prepared) == read_pdf(usual)


def test_a_second_document_parses_no_font(monkeypatch):
    first, _ = written("Ann")
    monkeypatch.setattr("fpdf.fonts.TTFFont.__init__", lambda *_: pytest.fail("a font was parsed"))
    assert "Ann" in read_pdf(first)
    assert "Bob" in read_pdf(written("Bob")[0])


def test_documents_that_are_open_at_once_do_not_share_their_letters():
    with PdfDocument("en", "") as paper:
        paper.add_page()
        paper.put("Ann", size=12)
        other, glyphs = written("Bob")
        paper.put("Eva", size=12)
        assert read_pdf(bytes(paper.output())).split() == ["Ann", "Eva"]
    assert read_pdf(other).split() == ["Bob"]
    assert "A" not in glyphs
