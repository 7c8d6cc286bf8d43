import asyncio
import shutil
from contextlib import asynccontextmanager, closing, nullcontext
from datetime import date
from decimal import Decimal
from xml.etree import ElementTree

import pytest
from sqlalchemy.exc import OperationalError
from typer.testing import CliRunner

from identity.parsing import parse
from market.households.household import Household
from market.service.schedule import events_of
from market.simulation.replay.practice import bank
from market.simulation.replay.practice.service import serve
from market.simulation.replay.practice.town import OPENS, Practice
from market.storage.agenda import DONE, Duty
from market.storage.folder import PRACTICE, SETTINGS, SIMULATED
from market.storage.settings import SettingsError
from tests.market.service.town import make_town
from wattloom.cli import app


def refusal(*words):
    result = CliRunner().invoke(app, ["market", *map(str, words)])
    assert result.exit_code == 2
    return result.output


@pytest.fixture(scope="module")
def practice(tmp_path_factory):
    return Practice.create(tmp_path_factory.mktemp("practice") / "town", customers=10)


def test_a_real_markets_clock_cannot_be_moved_even_if_its_files_claim_practice(practice, tmp_path):
    real = make_town(tmp_path / "real", []).path
    assert "is no practice market" in refusal("advance", real, "2026-04-08")
    shutil.copy(practice.town.path / PRACTICE, real)
    settings = (real / SETTINGS).read_text("utf-8")
    (real / SETTINGS).write_text(settings.replace('chain_id = "town"', f'chain_id = "{SIMULATED}"'), "utf-8")
    assert "is no practice market" in refusal("advance", real, "2026-04-08")
    assert "is no practice market" in refusal("practice", real)
    assert [each.name for each in tmp_path.iterdir()] == ["real"]


def test_a_practice_market_is_neither_served_for_real_nor_advanced_while_it_rests(practice):
    assert "is a practice market" in refusal("serve", practice.town.path)
    assert "does not run" in refusal("advance", practice.town.path, "2026-04-08")
    assert practice.wish() is None


def test_a_home_that_is_added_by_command_begins_by_the_simulations_clock(tmp_path):
    town = make_town(tmp_path / "town", chain_id=SIMULATED)
    with closing(town.records()) as records:
        [bills] = (each for each in events_of(town.settings, date(2024, 6, 2)) if each.duty is Duty.BILL)
        records.note(bills, DONE, "")
    added = CliRunner().invoke(app, ["market", "add-home", str(town.path), "cid"])
    assert "takes part from 2024-06-03 on" in added.output
    assert parse(town.member("cid").certificate).not_before_s <= bills.at_s


def test_a_new_market_does_not_take_over_an_old_desk(tmp_path):
    (tmp_path / "town-desk").mkdir()
    assert "town-desk: is there already" in refusal("practice", tmp_path / "town")
    assert not (tmp_path / "town").exists()


@asynccontextmanager
async def serving(practice):
    rests = asyncio.Event()
    with practice.town.acquire_service_lock(print):
        async with asyncio.TaskGroup() as group:
            task = group.create_task(serve(practice, rests.set))
            await rests.wait()
            yield
            task.cancel()


@pytest.mark.long
async def test_an_interrupted_advance_goes_on_at_the_next_start_and_loses_no_meter_file(tmp_path):
    practice = Practice.create(tmp_path / "town", customers=10)
    homes = [Household(home=f"home{number}", meter=f"AT001000{number}") for number in (1, 5)]
    practice.town.add_homes(homes, now_s=practice.morning_s(OPENS) - 3_600)
    first, last = date(2026, 4, 1), date(2026, 4, 12)

    def advance(day, show=lambda _: None):
        return list(practice.advance(day, is_stopped=False, show=show))

    def press_ctrl_c(reached):
        if reached > first:
            raise InterruptedError

    async with serving(practice):
        with pytest.raises(InterruptedError):
            await asyncio.to_thread(advance, last, press_ctrl_c)
    async with serving(practice):
        assert practice.today() == last
        with pytest.raises(SettingsError, match="only goes forward"):
            await asyncio.to_thread(advance, first)
    sent = {each.name[5:15] for each in practice.town.inbox.glob("done/*.csv")}
    assert sent == {str(first.replace(day=day)) for day in range(1, last.day)}


def debits(name, day):
    return f"""<Document xmlns="urn:iso:std:iso:20022:tech:xsd:pain.008.001.08"><MsgId>{name}</MsgId><PmtInf>
    <PmtMtd>DD</PmtMtd><ReqdColltnDt>{day}</ReqdColltnDt><DrctDbtTxInf><EndToEndId>{name}</EndToEndId>
    <InstdAmt>12.30</InstdAmt><Dbtr><Nm>Ann &amp; Bob</Nm></Dbtr><Ustrd>April</Ustrd>
    <DbtrAcct><Id><IBAN>{bank.LACKS_MONEY}</IBAN></Id></DbtrAcct></DrctDbtTxInf></PmtInf></Document>"""


def test_the_bank_books_a_file_once_and_returns_only_the_first_debit(tmp_path):
    for name, today in (
        ("first", date(2026, 5, 4)),
        ("first", date(2026, 5, 5)),
        ("late", date(2026, 5, 15)),
    ):
        (tmp_path / f"{name}.xml").write_text(debits(name, "2026-05-07"))
        bank.take_files(tmp_path, today)
    booked = bank.bookings(tmp_path, [])
    amount = Decimal("12.30")
    assert [(each.day.day, each.amount) for each in booked] == [(7, amount), (11, -amount), (18, amount)]
    statement = ElementTree.fromstring(bank.statement(booked, date(2026, 5, 8), date(2026, 5, 11)))
    assert [each.text for each in statement.iterfind(".//{*}Bal/{*}Amt")] == ["10012.30", "10000.00"]
    assert statement.findtext(".//{*}RtrInf//{*}Cd") == "AM04"


@pytest.mark.parametrize("text", ["", "<html/>", "<a><MsgId/></a>", debits("wrong", "soon")])
def test_the_bank_takes_nothing_while_one_file_is_no_order(tmp_path, text):
    (tmp_path / "good.xml").write_text(debits("good", "2026-05-07"))
    (tmp_path / "other.xml").write_text(text)
    with pytest.raises(bank.FileRefused, match=r"other\.xml: is no file of debits or payouts"):
        bank.take_files(tmp_path, date(2026, 5, 4))
    assert bank.bookings(tmp_path, []) == []


def test_a_database_that_goes_away_ends_a_practice_market_with_one_line(practice, monkeypatch):
    async def lose_it(*_):
        raise OperationalError("SELECT secret", {}, OSError("the server closed the connection\nand more"))

    monkeypatch.setattr("market.simulation.replay.practice.service._go_on", lose_it)
    monkeypatch.setattr("market.commands.market.practice.portal_beside", lambda *_: nullcontext())
    result = CliRunner().invoke(app, ["market", "practice", str(practice.town.path)])
    assert result.exit_code == 1
    assert "error: a database fails: the server closed the connection; " in result.stderr
