"""One life: a real market, the model beside it, and the steps so far."""

import shutil
from collections import Counter
from contextlib import ExitStack
from copy import deepcopy
from datetime import date, datetime
from functools import cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.lives import checks, ending
from tests.lives.actions import ACTIONS, access, days, homes, prices, purses
from tests.lives.model.bank import Bank
from tests.lives.model.prices import FIRST_MAIN_TARIFF
from tests.lives.model.street import DAY, ZONE, Street, time_s
from tests.lives.outcomes import NothingToDo, Refused, only_if, require
from tests.lives.rig.installation import Installation, create_market
from tests.lives.rig.kills import killing
from tests.lives.rig.private_trades import certify_meters

FIRST_DAY = date(2026, 1, 28)
"""It must be in the past, because the TLS libraries go by the machine's time."""

STEP_S = 20


class Life:
    """Use it in a `with` statement, and call each action as a method, such as `life.wait(days=3)`.

    A life begins on 31 January 2026, in a market of a `kind` in which Ann (with panels), Bob and Cleo have
    been billed for three days. `without` names actions and checks to leave out.
    """

    first_day = FIRST_DAY

    def __init__(self, kind, *, without=(), is_prepared=True):
        self.without = set(without)
        self.story = []
        self.outcomes = Counter()
        self.killed_at = None
        self._checked = {}

        self.kind = kind
        self.has_private_trades = kind == "private"
        self.street = Street("sharing" if self.has_private_trades else kind)
        self.last_morning = FIRST_DAY - DAY
        self.awaits_morning = False  # something has changed that the next morning's bills must follow

        # The world outside the market, which no restore takes back.
        self.bank = Bank()
        self.documents = {}
        self.last_document_on = FIRST_DAY
        self.other_cents = Counter()  # each home's charges and credits
        self.meter_files = []
        self.exported_lists = []
        self.statements = []
        self.deposits = []
        self.private_offers = {}  # by the start of an hour
        self.invitations = 0
        self.removed_residents = set()
        self.backup = None
        self.recovery_code = ""
        self.has_ordered_by_hand = False  # a clerk has written a bank file since the backup

        self.lacks_invoiced_bills = False  # a restored ledger cannot count all payments until it has them

        prepared = _prepared(kind, frozenset(without)) if is_prepared else None
        self._stack = ExitStack()
        self.files = Path(self._stack.enter_context(TemporaryDirectory(prefix="life-")))
        if prepared:
            self._copy(prepared)
        else:
            self._found()

    def _found(self):
        now_s = time_s(FIRST_DAY - DAY, days.STEPS_HOUR)
        sheet = prices.price_sheet(FIRST_MAIN_TARIFF, "2026-01-01")
        kind, has_private_trades = self.street.kind, self.has_private_trades
        create_market(self.files / "town", kind, sheet, now_s, has_private_trades=has_private_trades)
        self.market = Installation(self.files / "town", now_s)
        try:
            flats = {"ann": "roof", "bob": "house", "cleo": "flat"}
            first = [
                homes.new_home(self, name, flat, FIRST_DAY, has_mandate=name != "cleo")
                for name, flat in flats.items()
            ]
            homes.add_homes(self, first)
            self.recovery_code = self.market.confirm_recovery_code()
            days.start_service(self)
            days.wait(self, 1)
            if self.has_private_trades:
                self.market.service.call(certify_meters(self.market.service.market))
                purses.deposit(self, "bob", 50_000)
            days.wait(self, 3)
            for _ in range(2):
                access.invite_resident(self, "ann")
        finally:
            self.market.close()

    def _copy(self, prepared):
        for name in (
            "street",
            "last_morning",
            "bank",
            "meter_files",
            "recovery_code",
            "deposits",
            "invitations",
        ):
            setattr(self, name, deepcopy(getattr(prepared, name)))
        self.market = Installation(
            shutil.copytree(prepared.market.folder, self.files / "town"), prepared.market.now_s
        )
        self._stack.callback(self.market.close)
        try:
            days.start_service(self)
        except BaseException:
            self.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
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
        self.story.append((action, dict(arguments), self.today))
        self.killed_at = arguments.pop("killed_at", None)
        self.market.move_clock(self.market.now_s + STEP_S)
        outcome = "done"
        try:
            only_if(ACTIONS[action].when(self))
            only_if(
                all(arguments[name] in self.street.homes for name in arguments.keys() & {"home", "buyer"})
            )
            ACTIONS[action].run(self, **arguments)
        except Refused:
            outcome = "refused"
        except NothingToDo:
            outcome = "idle"
        self.killed_at = None
        self.outcomes[action, outcome] += 1
        self.check()

    def end(self):
        self.story.append(("end", {}, self.today))
        ending.end(self)

    def check(self):
        for check in checks.AFTER_EACH_STEP:
            if check.__name__ not in self.without:
                check(self)

    def is_news(self, check, state):
        """Tell a costly check whether what it depends on has changed since it last asked."""
        is_new = self._checked.get(check) != state
        self._checked[check] = deepcopy(state)
        return is_new

    def save(self, name, text):
        (self.files / name).write_text(text)
        return self.files / name

    def read(self, command, *words, exit_codes=(0,)):
        """Run a command that only shows something, and require that it changes nothing."""
        before = self._contents()
        printed = self.market.run(command, *words)
        require(
            exit_codes is None or printed.exit_code in exit_codes, "refusal", f"{command} {words}: {printed}"
        )
        self._require_unchanged(before, f"{command} {words}")
        return printed

    def write(
        self, command, *words, preview="", may_be_refused=False, exit_codes=(0,), is_done=lambda: False
    ):
        """Preview a command and run it, as a clerk does. If it is killed, run it again unless it `is_done`.

        A preview is the command with the option `preview`, or else without `--write`. None leaves it out.
        """
        if preview or (preview is not None and "--write" in words):
            self.read(
                command, *(each for each in (*words, preview) if each not in ("--write", "")), exit_codes=None
            )
        before = self._contents()
        printed, was_killed = self.run_until_killed(lambda: self.market.run(command, *words))
        if was_killed:
            # The second attempt may be refused because the first has done the work. The checks will tell.
            printed = None if is_done() else self.market.run(command, *words)
            if not (may_be_refused and printed.exit_code and before == self._contents()):
                return printed
        if printed.exit_code not in exit_codes:
            require(may_be_refused, "refusal", f"{command} {words}: {printed}")
            self._require_unchanged(before, f"the refused {command} {words}")
            raise Refused
        return printed

    def write_in_vain(self, command, *words):
        """Run a command that must be refused."""
        before = self._contents()
        printed = self.market.run(command, *words)
        require(printed.exit_code, "no refusal", f"{command} {words}: {printed}")
        self._require_unchanged(before, f"the refused {command} {words}")

    def run_until_killed(self, command):
        """Call a function that runs a command. Return what it has printed, and whether it was killed."""
        printed = None
        with killing(self.files, self.killed_at) as kill:
            printed = command()
        if kill.has_happened:
            self.note_kill()
        return printed, kill.has_happened

    def note_kill(self):
        self.killed_at = None
        self.outcomes[self.story[-1][0], "killed"] += 1

    def _contents(self):
        service = self.market.service
        accounts = {f"account {home}": service.account(home) for home in self.street.homes} if service else {}
        return self.market.contents() | accounts

    def _require_unchanged(self, before, what):
        after = self._contents()
        changed = sorted(name for name in {*before, *after} if before.get(name) != after.get(name))
        require(not changed, "unchanged", f"{what} has changed {changed}")


@cache
def _prepared(kind, without):
    """Return a life at its beginning, whose market and model each other life copies."""
    return Life(kind, without=without, is_prepared=False)
