"""Runs commands as a careful clerk does, and checks that previews and refusals change nothing."""

from tests.lives.outcomes import Refused, require
from tests.lives.rig.kills import killing


class Clerk:
    """Works on the market of a life. A planned kill ends the first command that makes so many writes."""

    def __init__(self, life):
        self._life = life
        self.killed_at = None
        self.was_killed = False

    def plan_kill(self, before_write):
        self.killed_at = before_write
        self.was_killed = False

    def note_kill(self):
        self.killed_at = None
        self.was_killed = True

    def read(self, command, *words, exit_codes=(0,)):
        """Run a command that only shows something."""
        before = self._contents()
        printed = self._life.market.run(command, *words)
        require(printed.exit_code in exit_codes, "refusal", f"{command} {words}: {printed}")
        self._require_unchanged(before, f"{command} {words}")
        return printed

    def write(
        self, command, *words, preview="", may_be_refused=False, exit_codes=(0,), is_done=lambda: False
    ):
        """Preview a command, and then run it. If it is killed, run it again unless it `is_done`.

        A preview is the command with the option `preview`, or else without `--write`. None leaves it out.
        Raises `Refused` if the command may be refused, and is.
        """
        market = self._life.market
        if preview:
            self.read(command, *words, preview, exit_codes=(0, 1, 2))
        elif preview is not None and "--write" in words:
            self.read(command, *(each for each in words if each != "--write"), exit_codes=(0, 1, 2))
        before = self._contents()
        printed = self.run_until_killed(lambda: market.run(command, *words))
        if printed is None:
            # The second attempt may be refused because the first has done the work. The checks will tell.
            return None if is_done() else market.run(command, *words)
        if printed.exit_code not in exit_codes:
            require(may_be_refused, "refusal", f"{command} {words}: {printed}")
            self._require_unchanged(before, f"the refused {command} {words}")
            raise Refused
        return printed

    def write_in_vain(self, command, *words):
        """Run a command that must be refused."""
        before = self._contents()
        printed = self._life.market.run(command, *words)
        require(printed.exit_code, "no refusal", f"{command} {words}: {printed}")
        self._require_unchanged(before, f"the refused {command} {words}")

    def run_until_killed(self, command):
        """Call a function that runs a command. Return what it has printed, or None if it was killed."""
        with killing(self._life.files, self.killed_at) as kill:
            printed = command()
        if kill.has_happened:
            self.note_kill()
            return None
        return printed

    def _contents(self):
        market = self._life.market
        homes = self._life.street.homes if market.service else ()
        return market.contents() | {f"account {home}": market.service.account(home) for home in homes}

    def _require_unchanged(self, before, what):
        after = self._contents()
        changed = sorted(name for name in {*before, *after} if before.get(name) != after.get(name))
        if self._life.street.has_overdue_tariff(self._life.today):
            # Whichever command comes first stores that this tariff is in force.
            changed = [name for name in changed if not name.startswith("tariffs/")]
        require(not changed, "unchanged", f"{what} has changed {changed}")
