"""No invoice is written while another writer works, after a restore, or if the folder has lost files."""

import pytest

from market.billing.invoicing import numbering
from market.billing.invoicing.numbering import Gap, InvoicesBusy, InvoicesHeld, InvoicesLost


@pytest.fixture
def folder(tmp_path):
    """Three invoices with their bank files, which the market has noted."""
    folder = tmp_path / "invoices"
    numbering.state_format(folder)
    for name in (
        "issued/1.json",
        "issued/2.json",
        "issued/3.json",
        "bank/owed-1-3.json",
        "bank/debits-1-3.xml",
    ):
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).touch()
    numbering.note_written(folder)
    return folder


def test_a_second_writer_is_refused_without_waiting(folder, monkeypatch):
    monkeypatch.setattr(numbering.time, "sleep", lambda _: pytest.fail("it waits"))
    with numbering.writing(folder), pytest.raises(InvoicesBusy), numbering.writing(folder):
        pass


def test_invoices_are_held_after_a_restore(folder):
    assert numbering.require_resumed(folder) == Gap()
    numbering.write_gap(folder, Gap(held_since_s=1))
    with pytest.raises(InvoicesHeld):
        numbering.require_resumed(folder)


@pytest.mark.parametrize(
    ("names", "lost"),
    [
        (["issued/1.json", "issued/3.json"], "files of the invoices 3 to 3"),
        (["issued/2.json"], "files of the invoices 2 to 2"),
        (["bank/owed-1-3.json"], "files of the invoices 1 to 3"),
        (["bank/debits-1-3.xml"], r"files \(debits-1-3.xml\)"),
    ],
)
def test_a_lost_file_is_named(folder, names, lost):
    for name in names:
        (folder / name).unlink()
    with pytest.raises(InvoicesLost, match=lost):
        numbering.require_whole(folder)
