"""The state machine by which Hypothesis draws the steps of a life."""

from collections import Counter
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from unittest.mock import patch

from hypothesis import HealthCheck, Phase, Verbosity, assume, seed, settings
from hypothesis import strategies as st
from hypothesis.internal.conjecture import providers
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule, run_state_machine_as_test

from tests.lives.actions import ACTIONS, SUBJECTS
from tests.lives.life import KINDS, Life

EMPHASES = (0, 1, 1, 3)
"""Each life leaves some subjects out, and dwells on others. Related steps then meet more often."""

ALWAYS = ("days", "money", "orders", "purses")

KILLED_ONE_IN = 4

LAST_MONTH = 3
"""A life ends after March at the latest. With April's first days, it then has four invoiced months."""


@dataclass
class Result:
    kind: str = ""
    story: list = field(default_factory=list)
    outcomes: Counter = field(default_factory=Counter)
    failure: Exception | None = None


class _Ended(BaseException):
    """Ends the search at once. Hypothesis would run a failed life again before it reports the failure."""


def live(seed_number, *, steps, kinds=KINDS, without=()):
    """Live one random life to its end or its first failure, and return the `Result`."""
    result = Result()

    @contextmanager
    def ending_at_failure():
        try:
            yield
        except Exception as failure:
            result.failure = failure
            raise _Ended from failure

    class Machine(RuleBasedStateMachine):
        @initialize(data=st.data())
        def begin(self, data):
            self.emphases = {subject: _draw(data, EMPHASES) for subject in SUBJECTS}
            # Hypothesis tries its simplest example first, whatever the seed.
            assume(any(self.emphases.values()))
            self.emphases |= dict.fromkeys(ALWAYS, 1)
            result.kind = _draw(data, kinds)
            with ending_at_failure():
                self.life = stack.enter_context(Life(result.kind, without=without))
            result.story, result.outcomes = self.life.story, self.life.outcomes

        @rule(data=st.data())
        def step(self, data):
            life = self.life
            name, arguments = _draw_step(data, life, self.emphases)
            with ending_at_failure():
                if len(life.story) == steps or life.today.month > LAST_MONTH:
                    life.end()
                    raise _Ended
                life.step(name, **arguments)

    one_life = settings(
        max_examples=1,
        stateful_step_count=steps + 2,
        phases=[Phase.generate],
        database=None,
        deadline=None,
        suppress_health_check=list(HealthCheck),
        verbosity=Verbosity.quiet,
    )
    # Hypothesis would also draw the numbers in Wattloom's source, so an edit could change a seed's life.
    no_constants = patch.object(providers, "_get_local_constants", providers.Constants)
    with ExitStack() as stack, no_constants:
        try:
            run_state_machine_as_test(seed(seed_number)(Machine), settings=one_life)
        except _Ended:
            return result
    raise AssertionError(f"Hypothesis has given up the life of seed {seed_number}")


def _draw_step(data, life, emphases):
    """Return the name and the arguments of an action that is possible now."""
    values_of = {}
    names = []
    for name, action in ACTIONS.items():
        if name not in life.without and emphases[action.subject] and action.when(life):
            values_of[name] = {key: _values(life, key, each) for key, each in action.arguments.items()}
            if all(values_of[name].values()):
                names += [name] * action.weight * emphases[action.subject]
    name = _draw(data, names)
    arguments = {key: _draw(data, values) for key, values in values_of[name].items()}
    if ACTIONS[name].writes and "kills" not in life.without and _draw(data, range(KILLED_ONE_IN)) == 1:
        arguments["killed_at"] = 1 + _draw(data, range(ACTIONS[name].writes))
    return name, arguments


def _values(life, argument, source):
    values = source(life) if callable(source) else source
    return [each for each in values if f"{argument}={each}" not in life.without]


def _draw(data, values):
    return data.draw(st.sampled_from(values))
