"""What people do. Each action drives the real market, and then tells the model what must follow.

To add one, write a function in the file of its subject, and give it `@action`. Its arguments must be plain
values, so that a story can print them. Days are counted from today: -1 is yesterday.
"""

from importlib import import_module
from typing import NamedTuple

SUBJECTS = ("days", "prices", "homes", "readings", "money", "orders", "purses", "access", "backups")

ACTIONS = {}


class Action(NamedTuple):
    run: object
    subject: str
    weight: int
    when: object
    writes: int
    arguments: dict


def action(weight, *, when=lambda life: True, writes=0, **arguments):
    """Register an action.

    Parameters
    ----------
    weight : how often the search chooses it, against the others
    when : tells from a life whether the action is possible
    writes : about how many writes it makes, before each of which it can be killed
    arguments : the values to draw from, or a function that returns them for a life
    """

    def register(run):
        subject = run.__module__.rpartition(".")[2]
        ACTIONS[run.__name__] = Action(run, subject, weight, when, writes, arguments)
        return run

    return register


def is_running(life):
    return life.market.service is not None


def all_homes(life):
    return [name for name, home in life.street.homes.items() if home.first <= home.last]


def present_homes(life):
    return [home.name for home in life.street.homes_on(life.today)]


for _subject in SUBJECTS:
    import_module(f"{__name__}.{_subject}")
