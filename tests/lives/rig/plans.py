"""Makes the plan of each invoice run that skips something a second time, without skipping."""

from contextlib import contextmanager
from dataclasses import dataclass, field
from unittest.mock import patch

from market.billing.invoicing.unchanged import PassedChecks
from market.office.invoice_runs.run_plan import make_plan


@dataclass
class Comparisons:
    """Collects the differences, because the service would only log an exception."""

    count: int = 0
    differences: list[str] = field(default_factory=list)


@contextmanager
def comparing_plans():
    comparisons = Comparisons()

    async def make_both(*given, **named):
        plan = await make_plan(*given, **named)
        if plan.checks.skipped:
            with patch.object(PassedChecks, "skips", return_value=False):
                whole = await make_plan(*given, **named)
            found, right = _results(plan), _results(whole)
            comparisons.count += 1
            comparisons.differences += [
                f"{name}: {found[name]} instead of {right[name]}"
                for name in right
                if found[name] != right[name]
            ]
        return plan

    with patch("market.office.invoice_runs.run.make_plan", make_both):
        yield comparisons


def _results(plan):
    return {
        "report": plan.run,
        "documents": [each.issued for each in plan.new],
        "late corrections": plan.late,
        "void bills": plan.void,
        "passed checks": plan.checks.passed,
    }
