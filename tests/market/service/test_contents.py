"""Each file of a used market is deleted, and cut in half: that is harmless, or checks and backup name it."""

import asyncio
import re
import shutil
from contextlib import contextmanager
from datetime import date

import numpy as np
import pytest

from identity.errors import KeyFileError
from market.backup.taking import back_up
from market.backup.verifying import problems_of, verify
from market.billing.bank.account_terms import read_terms as read_accounts
from market.billing.bank.waiting_payments import WaitingList, read_waiting, write_waiting
from market.billing.bills.key import BillingError
from market.billing.invoicing.documents import invoices_of
from market.billing.invoicing.invoice_terms import HomeTerms, read_terms, write_terms
from market.office.invoice_runs.missed_days import first_closed_day
from market.service import contents
from market.service.health.checks import town_checks
from market.storage.folder import Town
from market.storage.on_demand import BillingRounds, keep_rounds, read_rounds
from market.tariffs.stored_prices import DayPrices, Origin, Stage, StoredPrices
from market.tariffs.tariff import TariffError
from tests.market.backup.towns import june_town, live
from tests.market.service.duties import invoiced_month as monthly
from tests.market.service.town import opened
from tests.releases.shell import attempt

SPOT_DAY = date(2024, 5, 1)

HARMLESS = re.compile(
    r"(deleted|cut) (.*\.lock|run/.*|readings/done/.*|last-invoices\.json|tariffs/next\.json|.*/lock\.mdb)"
    r"|(deleted|cut) (inventory/.*|invoices/counted\.json)|deleted (.*FORMAT|ledger/tls/tls-ca\.key)"
    r"|(deleted|cut) (invoices/known-to-records|ledger/SIGNED|keys/backup\.(key|json))"
)
"""The market makes these anew, or does not need them."""

INVOICE_PDF = re.compile(r"\w+ invoices/\d{4}-\d\d/.*\.pdf")

ELSEWHERE = re.compile(
    r"\w+ (.*\.db|ledger/data/.*|market\.toml|FORMAT|keys/(?!ann|bank|ca).*/.*)|cut \w+\.yaml"
)
"""See `test_lost_stores.py` for the stores; other keys are alike. Half of a setting is like an edit."""


@pytest.fixture(scope="module")
def town(tmp_path_factory):
    town = june_town(tmp_path_factory.mktemp("contents") / "town")

    async def use():
        async with opened(town) as market:
            await live(market, monthly.DAYS)
            await monthly.invoices_of(market, date(2024, 7, 5))
        shutil.rmtree(town.path / "inventory", ignore_errors=True)  # as an earlier release leaves it
        async with opened(town):
            pass

    asyncio.run(use())
    write_terms(town.invoices, {"ann": HomeTerms(period="year")})
    write_waiting(town.invoices, WaitingList(set_off=frozenset({2})))
    keep_rounds(town.path, BillingRounds(corrected=[SPOT_DAY]))
    town.spot_prices.write(SPOT_DAY, Stage.PROVISIONAL, DayPrices(np.zeros(96, int), Origin.FALLBACK))
    return town


@contextmanager
def harmed(file, how):
    whole = file.read_bytes()
    aside = file.rename(file.with_name(f"aside-{how}"))
    if how == "cut":
        file.touch(mode=0o600)
        file.write_bytes(whole[: len(whole) // 2].rstrip())
    try:
        yield
    finally:
        aside.replace(file)


def damaged_files(town):
    return "".join(each.sentence for each in town_checks(town) if each.key == "market.damaged_files")


@pytest.mark.parametrize("how", ["deleted", "cut"])
def test_a_backup_has_a_problem_with_each_file_that_matters(town, how):
    assert problems_of(town.path) == []
    unseen = []
    for file in [each for each in town.path.rglob("*") if each.is_file()]:
        case = f"{how} {file.relative_to(town.path)}"
        if not any(each.fullmatch(case) for each in (HARMLESS, INVOICE_PDF, ELSEWHERE)):
            with harmed(file, how):
                unseen += [] if problems_of(town.path) else [case]
    assert unseen == []


@pytest.mark.parametrize(
    ("how", "pattern"),
    [("deleted", "tariffs/*.yaml"), ("deleted", "invoices/*/ann-1.pdf"), ("cut", "invoices/issued/2.json")],
)
def test_a_check_names_a_file_until_it_is_back(town, how, pattern):
    [file] = town.path.glob(pattern)
    with harmed(file, how):
        assert str(file) in damaged_files(town)
    assert not damaged_files(town)


def test_a_backup_keeps_the_sound_ones_and_shows_the_checks_an_old_fault(town, tmp_path, monkeypatch):
    monkeypatch.setattr(contents, "NEWEST", 1)
    sound, [file] = back_up(town, tmp_path).file, town.invoices.glob("*/ann-1.csv.gz")
    with harmed(file.with_name("ann-1.pdf"), "deleted"), harmed(file, "cut"):
        assert not damaged_files(town)
        assert attempt("market backup", town.path, "--to", tmp_path, "--keep", "1").exit_code == 1
        assert sound.exists()
        assert "ann-1.csv.gz: is damaged" in damaged_files(town)
    assert not damaged_files(town)


@pytest.mark.parametrize("how", ["deleted", "cut"])
def test_a_line_in_a_plain_table_ends_the_fault_of_a_lost_or_damaged_one(town, how):
    [file] = town.invoices.glob("*/ann-1.csv.gz")
    plain = file.with_suffix("")
    with harmed(file, how):
        assert "write a line into ann-1.csv that it is lost" in damaged_files(town)
        plain.write_text("This table is lost.\n")
        with_line = damaged_files(town)
        plain.write_text("slot_start,metered")
        cut_off = damaged_files(town)
        plain.unlink()
    assert not with_line
    assert "ann-1.csv: is cut off" in cut_off


@pytest.mark.parametrize("how", ["deleted", "cut"])
def test_a_backup_only_warns_of_an_invoices_pdf_and_names_the_command_that_generates_it(
    town, tmp_path, monkeypatch, how
):
    monkeypatch.setattr(contents, "NEWEST", 1)
    older, [file] = back_up(town, tmp_path).file, town.invoices.glob("*/ann-1.pdf")
    original = file.read_bytes()
    with harmed(file, how):
        done = attempt("market backup", town.path, "--to", tmp_path, "--keep", "1")
        assert done.exit_code == 0
        assert not older.exists()
        [warning] = [line for line in done.stderr.splitlines() if line.startswith("warning")]
        assert str(file) in damaged_files(town)
        verified = attempt(
            "market verify-backup", *tmp_path.glob("*.tar.gz.age"), "--key", town.keys / "backup.key"
        )
        assert verified.exit_code == 0
        assert warning in verified.stderr
        monkeypatch.chdir(town.path)
        assert attempt(re.search("`wattloom (.*)`", warning)[1]).exit_code == 0
        assert file.read_bytes() == original


@pytest.mark.parametrize(
    ("pattern", "read"),
    [
        ("tariffs/*.yaml", Town.tariff),
        ("tariffs/rounds.json", lambda town: read_rounds(town.path)),
        (
            "tariffs/spot/*",
            lambda town: StoredPrices(town.spot_prices.path, town.settings.zone).of_day(SPOT_DAY),
        ),
        ("invoices/terms.json", lambda town: read_terms(town.invoices, "month")),
        ("invoices/accounts.json", lambda town: read_accounts(town.invoices)),
        ("invoices/bank/waiting.json", lambda town: read_waiting(town.invoices)),
    ],
)
def test_no_default_takes_the_place_of_a_lost_file(town, pattern, read):
    [file], begins = town.path.glob(pattern), first_closed_day(town)
    with harmed(file, "deleted"):
        assert first_closed_day(town) == begins
        assert town.spot_prices.waiting_days() == [SPOT_DAY]
        with pytest.raises((TariffError, BillingError), match="is lost; put it back"):
            read(town)


def test_a_tariff_that_is_cut_between_two_lines_is_not_billed_by(town, tmp_path):
    copy = Town(shutil.copytree(town.path, tmp_path / "town"))
    [file] = copy.tariffs.path.glob("*.yaml")
    file.write_text("".join(file.read_text().splitlines(keepends=True)[:-2]))
    with pytest.raises(TariffError, match="is cut off"):
        copy.tariff()


def test_half_a_salt_key_gives_no_salts(town):
    with harmed(town.keys / "salt.key", "cut"), pytest.raises(KeyFileError, match="is cut off"):
        town.secret_of("ann")


def test_an_invoice_counts_without_its_pdf(town):
    with harmed(next(town.invoices.glob("*/ann-1.pdf")), "deleted"):
        assert [each.number for each in invoices_of(town.invoices, "ann")] == [1]


def test_a_key_in_a_hardware_token_is_whole_also_away_from_the_token(town):
    with harmed(file := town.keys / "ca" / "ca.key", "cut"):
        file.write_text("pkcs11:token=town;object=ca?module-path=/absent.so&pin-source=file:/absent\n")
        assert problems_of(town.path) == []
        assert damaged_files(town) == ""


def test_a_comment_may_end_a_file_of_certificates_and_half_a_certificate_may_not(town, tmp_path):
    copy, root = Town(shutil.copytree(town.path, tmp_path / "town")), (town.keys / "ca/ca.pem").read_text()
    (copy.path / "peers.pem").write_text(f"{root}# ----- south has left; {'see the minutes ' * 9}\n")
    assert problems_of(copy.path) == []
    (copy.path / "peers.pem").write_text(root + root[:200])
    assert list(map(str, problems_of(copy.path))) == ["peers.pem: is cut off; restore it from a backup"]


def test_a_damaged_read_model_is_left_out_of_a_backup(town, tmp_path):
    copy = Town(shutil.copytree(town.path, tmp_path / "town"))
    (copy.path / "views.db").write_text("damaged" * 1_000)
    taken = back_up(copy, tmp_path)
    assert taken.problems == []
    assert verify(taken.file).homes == taken.facts.homes
