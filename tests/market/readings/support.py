"""Helpers that several test files share."""

from market.storage.folder import Town
from tests.market.service.town import make_town


def official_town(folder):
    file = make_town(folder / "town").path / "market.toml"
    file.write_text('billing = "official-split"\n' + file.read_text().replace("minutes = 60", "minutes = 15"))
    return Town(file.parent)
