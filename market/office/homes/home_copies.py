"""Keep a copy of the homes' names and meters in the hold node's database, in case the ledger is restored.

After a market's own ledger is restored, the hold node charges lost purses to homes by their names. A home
that is missing from the backup must therefore get its former name back, and no other home may get that name.
"""

from collections.abc import Container, Iterator, Sequence
from contextlib import closing, contextmanager

from sqlalchemy import insert, select
from sqlalchemy.exc import SQLAlchemyError

from market.holds.database import HoldDatabase, homes
from market.holds.errors import HoldNodeUnusable
from market.holds.folder import HoldFolder
from market.households.household import Household
from market.storage.folder import Town
from market.storage.own_servers import HOLD_NODE, hold_node_path
from wattloom.errors import WattloomError
from wattloom.health import reason_of
from wattloom.logs import log
from wattloom.messages import Message


@contextmanager
def hold_database(town: Town) -> Iterator[HoldDatabase]:
    """Open the database of the market's hold node. May raise `HoldNodeUnusable`."""
    node = HoldFolder(hold_node_path(town) or town.path / HOLD_NODE)
    try:
        with closing(node.database(migrate=False)) as database:
            yield database
    except SQLAlchemyError as error:
        raise HoldNodeUnusable(
            Message(
                "%(path)s: its database cannot be used; see that the node runs, and is of this release",
                path=node.path,
            )
        ) from error


def copy_homes(town: Town, households: Sequence[Household]) -> None:
    """Copy new homes to the hold node. If that fails, it is retried at the next change of the homes."""
    if not _has_copies(town):
        return
    meters = {town.party(each.home): each.meter for each in households}
    try:
        with hold_database(town) as database, database.writing() as connection:
            for party_id in meters.keys() - set(connection.execute(select(homes.c.party_id)).scalars()):
                connection.execute(insert(homes).values((party_id, meters[party_id])))
    except WattloomError as error:
        log.warning("homes not copied to the hold node", reason=reason_of(error))


def read_copied_homes(town: Town, known: Container[str]) -> dict[str, str]:
    """Return the meters, by home, of the hold node's copied homes that are neither `known` nor erased."""
    if not _has_copies(town):
        return {}
    try:
        with hold_database(town) as database, database.reading() as connection:
            rows = connection.execute(select(homes).order_by(homes.c.party_id)).all()
    except WattloomError as error:
        log.warning("give later homes their former names: the hold node cannot tell", reason=reason_of(error))
        return {}
    meters = {party_id.removeprefix(town.party("")): meter for party_id, meter in rows}
    return {name: meter for name, meter in meters.items() if name not in known and town.is_free_name(name)}


def _has_copies(town: Town) -> bool:
    return hold_node_path(town) is not None and not town.settings.ledger.gateways
