"""Search a market's lives with new seeds. The exit code is 1 if one of them fails."""

import argparse
import secrets
import sys
import time
from collections import Counter

from market.service.serving import collect_garbage_rarely
from tests.lives.actions import ACTIONS
from tests.lives.life import KINDS
from tests.lives.machine import live
from tests.lives.story import as_test, shortened
from wattloom import logs

OUTCOMES = ("done", "refused", "idle", "killed")


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.lives", description=__doc__)
    parser.add_argument(
        "--minutes", type=float, default=10, help="begin no life after this time; default: 10"
    )
    parser.add_argument("--seed", type=int, help="seed of the first life; default: a new one")
    parser.add_argument("--steps", type=int, default=80, help="steps of a life; default: 80")
    parser.add_argument("--kind", choices=KINDS, help="default: all")
    parser.add_argument(
        "--without",
        nargs="+",
        default=(),
        metavar="NAME",
        help="what to leave out: actions, arguments such as machine=empty, checks, or kills",
    )
    parser.add_argument(
        "--shorten", type=float, default=3, metavar="MINUTES", help="for each story; default: 3"
    )
    parser.add_argument("--keep-going", action="store_true", help="go on after a failure")
    options = parser.parse_args()
    logs.configure("critical")
    collect_garbage_rarely()

    seed = secrets.randbelow(10**9) if options.seed is None else options.seed
    kinds = [options.kind] if options.kind else KINDS
    results = []
    searched_s = searched_cpu_s = 0
    while not results or searched_s < 60 * options.minutes:
        started_s, started_cpu_s = time.monotonic(), time.process_time()
        result = live(seed, steps=options.steps, kinds=kinds, without=options.without)
        searched_s += time.monotonic() - started_s
        searched_cpu_s += time.process_time() - started_cpu_s
        results.append(result)
        verdict = "FAILS" if result.failure else "is right"
        _say(f"seed {seed}: {result.kind}, {len(result.story)} steps: {verdict}")
        if result.failure:
            short = shortened(result, within_s=60 * options.shorten, without=options.without)
            _say(f"\n{as_test(short, options.without)}\n")
            if not options.keep_going:
                break
        seed += 1
    _report(results, searched_s, searched_cpu_s)
    sys.exit(any(each.failure for each in results))


def _report(results, searched_s, searched_cpu_s):
    outcomes = sum((each.outcomes for each in results), Counter())
    _say(f"\n{'action':28}" + "".join(f"{each:>9}" for each in OUTCOMES))
    for action in ACTIONS:
        _say(f"{action:28}" + "".join(f"{outcomes[action, each]:9}" for each in OUTCOMES))
    steps = sum(len(each.story) for each in results)
    failures = sum(each.failure is not None for each in results)
    _say(f"\n{len(results)} lives, {failures} failures, {steps} steps")
    _say(f"{steps / searched_s:.1f} steps a second, and {steps / searched_cpu_s:.1f} for each CPU second")


def _say(text):
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


if __name__ == "__main__":
    main()
