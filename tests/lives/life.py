"""One life: a real market, the model beside it, and the steps so far."""

import atexit
import shutil
from collections import Counter
from contextlib import ExitStack
from copy import deepcopy
from dataclasses import fields
from datetime import date, datetime
from functools import cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from tests.lives import beginning, checks, ending
from tests.lives.actions import ACTIONS, days, prices
from tests.lives.clerk import Clerk
from tests.lives.model.prices import FIRST_MAIN_TARIFF
from tests.lives.model.street import DAY, ZONE, Street, time_s
from tests.lives.model.world import FIRST_DAY, World
from tests.lives.outcomes import NothingToDo, Refused, only_if
from tests.lives.rig.installation import Installation, create_market

KINDS = ("sharing", "peer-to-peer", "private")
"""The last is a sharing market with private trades."""

STEP_S = 20


class Step(NamedTuple):
    action: str
    arguments: dict
    day: date


class Life(World):
    """Use it in a `with` statement, and call each action as a method, such as `life.wait(days=3)`.

    It starts where `beginning.py` ends. `without` names the checks and actions to leave out.
    """

    def __init__(self, kind, *, without=(), is_copy=True):
        self.has_private_trades = kind == "private"
        super().__init__(Street("sharing" if self.has_private_trades else kind))
        self.without = set(without)
        self.clerk = Clerk(self)
        self.story = []
        self.outcomes = Counter()
        self._checked = {}
        original = _original(kind, frozenset(without)) if is_copy else None
        with ExitStack() as stack:
            self.files = Path(stack.enter_context(TemporaryDirectory(prefix="life-")))
            self.market = self._copy(original) if original else self._create_market()
            stack.callback(self.market.close)
            (days.start_service if original else beginning.begin)(self)
            self._stack = stack.pop_all()

    def _create_market(self):
        folder, now_s = self.files / "town", time_s(FIRST_DAY - DAY, days.STEPS_HOUR)
        sheet = prices.price_sheet(FIRST_MAIN_TARIFF, "2026-01-01")
        create_market(folder, self.street.kind, sheet, now_s, has_private_trades=self.has_private_trades)
        return Installation(folder, now_s)

    def _copy(self, original):
        for each in fields(World):
            setattr(self, each.name, deepcopy(getattr(original, each.name)))
        folder = shutil.copytree(original.market.folder, self.files / "town")
        return Installation(folder, original.market.now_s)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._stack.close()

    def __getattr__(self, name):
        if name not in ACTIONS:
            raise AttributeError(name)
        return partial(self.step, name)

    @property
    def today(self):
        return datetime.fromtimestamp(self.market.now_s, ZONE).date()

    def day(self, days_from_today):
        return self.today + days_from_today * DAY

    def step(self, action, /, **arguments):
        """Take a step, and check the market. With `killed_at`, the action is killed before that write."""
        self.story.append(Step(action, dict(arguments), self.today))
        self.clerk.plan_kill(arguments.pop("killed_at", None))
        self.market.move_clock(self.market.now_s + STEP_S)
        outcome = "done"
        try:
            # A shortened story can name a home that no longer comes, or an action that is no longer possible.
            only_if("home" not in arguments or arguments["home"] in self.street.homes)
            only_if(ACTIONS[action].when(self))
            ACTIONS[action].run(self, **arguments)
        except Refused:
            outcome = "refused"
        except NothingToDo:
            outcome = "idle"
        self.outcomes[action, outcome] += 1
        self.outcomes[action, "killed"] += self.clerk.was_killed
        self.clerk.plan_kill(None)
        self.check()

    def end(self):
        self.story.append(Step("end", {}, self.today))
        ending.end(self)

    def check(self):
        for check in checks.AFTER_EACH_STEP:
            if check.__name__ not in self.without:
                check(self)

    def is_news(self, check, state):
        """Tell a costly check whether what it depends on has changed since it last asked."""
        is_new = self._checked.get(check) != state
        if is_new:
            self._checked[check] = deepcopy(state)
        return is_new

    def save(self, name, text):
        """Write a file beside the market, and return its path."""
        (self.files / name).write_text(text)
        return self.files / name


@cache
def _original(kind, without):
    """Return a stopped life at its beginning, whose market and model the other lives copy."""
    life = Life(kind, without=without, is_copy=False)
    life.market.close()
    atexit.register(life.__exit__)
    return life
