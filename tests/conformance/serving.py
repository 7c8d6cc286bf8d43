"""An event of demand response in the period that passes while the suite runs."""

from chaincode.accounts.records import Amount, Party
from chaincode.services.messages import FixBaselines, OpenProgramme, OptIn
from chaincode.services.records import Service, Terms
from tests.conformance.town import Member, Town

PRICE, FUNDS_NANO = 500, 10**9

BRIEF = Terms(
    service=Service.DEMAND_RESPONSE, price_nano_per_wh=PRICE, penalty_nano_per_wh=0, notice_s=1, gate_s=0
)


def grid_operator(town: Town, organisation: str) -> Member:
    """Return a grid operator with an account and some money."""
    grid = town.member("grid", "grid-operator", organisation=organisation)
    bank = town.member("teller", "settlement-agent", organisation=organisation)
    grid.submit("accounts:open", Party(party_id=grid.party_id))
    bank.submit("accounts:mint", Amount(party_id=grid.party_id, amount_nano=FUNDS_NANO))
    return grid


def open_programme(town: Town, desk: Member) -> tuple[Member, Member]:
    """Open the programme `brief` in the north; return its buyer, and the one home in it."""
    grid, [home] = grid_operator(town, "north"), town.homes(1)
    grid.submit("services:open_programme", OpenProgramme(programme_id="brief", terms=BRIEF))
    home.submit("services:opt_in", OptIn(programme_id="brief", power_w=6_000))
    desk.submit("services:fix_baselines", FixBaselines(digest="0" * 64))
    return grid, home
