"""The beginning that all lives of one kind share."""

from tests.lives.actions import access, days, homes, purses
from tests.lives.model.world import FIRST_DAY
from tests.lives.rig.private_trades import certify_meters

FLATS = {"ann": "roof", "bob": "house", "cleo": "flat"}


def begin(life):
    """Take a new market to 31 January. Ann has panels and two residents, and Cleo pays by transfer."""
    first_homes = [
        homes.new_home(life, name, flat, FIRST_DAY, has_mandate=name != "cleo")
        for name, flat in FLATS.items()
    ]
    homes.add_homes(life, first_homes)
    life.recovery_code = life.market.confirm_recovery_code()
    days.start_service(life)
    days.wait(life, 1)
    if life.has_private_trades:
        life.market.service.call(certify_meters(life.market.service.market))
        purses.deposit(life, "bob", 50_000)
    days.wait(life, 3)
    for _ in range(2):
        access.invite_resident(life, "ann")
