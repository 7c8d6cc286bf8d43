"""What the members agree about their own contracts: the budget of a call, and the builds that they run."""

from typing import Annotated, Final

from msgspec import Meta

from chaincode.api import Context, Record
from chaincode.api.errors import BudgetExceeded
from chaincode.api.execution import resume_timers
from chaincode.api.keys import join, number
from chaincode.api.records import Name, decode
from chaincode.api.state import Reader
from chaincode.governance import keys, seats
from chaincode.governance.messages import SetPluginBudget
from chaincode.governance.records import InstalledPlugin, Rules, Software


class PluginBudget(Record, frozen=True, kw_only=True):
    """The most steps that one call of a plug-in may take, and how deeply it may nest its functions."""

    steps: int
    call_depth: int


DEFAULT_BUDGET: Final = PluginBudget(steps=1_500_000, call_depth=100)


def plugin_budget(reader: Reader) -> PluginBudget:
    """Return the budget in force."""
    stored = reader.get(seats.GOVERNANCE, keys.PLUGIN_BUDGET)
    return DEFAULT_BUDGET if stored is None else decode(stored, PluginBudget)


def read_plugin_budget(ctx: Context) -> PluginBudget:
    """Show the budget of each call of a plug-in."""
    return plugin_budget(ctx.overlay)


def set_plugin_budget(ctx: Context, action: SetPluginBudget) -> None:
    """Store a new budget, and let the timers that used up the old one run again."""
    budget = PluginBudget(steps=action.steps, call_depth=action.call_depth)
    ctx.state.put(keys.PLUGIN_BUDGET, budget)
    resume_timers(ctx.overlay, BudgetExceeded.code)
    ctx.emit("plugin_budget_set", budget)


class FirstRules(Record, frozen=True, kw_only=True):
    """The version of the rules under which a plug-in began, on the ledger that this one continues."""

    version: int


def first_rules_key(plugin: str, version: int) -> str:
    """`first_rules/<plugin>/<version>`: the `FirstRules` of a version."""
    return join("first_rules", plugin, number(version))


def first_rules(reader: Reader, plugin: str, version: int) -> int | None:
    """Return the version of the rules under which a version of a plug-in began, if the state lists it."""
    state = seats.governance_of(reader)
    if carried := state.find(first_rules_key(plugin, version), FirstRules):
        return carried.version
    with_plugin = (rules for _, rules in state.range(Rules, "rules") if rules.plugins.get(plugin) == version)
    return next((rules.version for rules in with_plugin), None)


class Packages(Record, frozen=True, kw_only=True):
    """An organisation's plug-ins, each with the digest of all source and data files of its package."""

    plugins: Annotated[list[InstalledPlugin], Meta(max_length=500)]


def declare_packages(ctx: Context, request: Packages) -> None:
    """Declare the packages that the caller's validators run. Operators compare them, but votes do not.

    Raises
    ------
    NotAnElector : the organisation has no vote
    """
    seats.require_elector(ctx)
    ctx.state.put(keys.packages(ctx.caller.organisation), request)


class Build(Record, frozen=True, kw_only=True):
    """The digests that an organisation has declared with `declare_software` and `declare_packages`."""

    organisation: Name
    plugins: list[InstalledPlugin]
    packages: list[InstalledPlugin]


class Builds(Record, frozen=True, kw_only=True):
    """The declarations of all organisations that have a vote."""

    builds: list[Build]


def read_builds(ctx: Context) -> Builds:
    """Show which builds of the plug-ins each organisation has declared."""
    builds = []
    for organisation in seats.electorate(ctx.overlay):
        software = ctx.state.find(keys.software(organisation), Software) or Software(versions=[])
        packages = ctx.state.find(keys.packages(organisation), Packages) or Packages(plugins=[])
        builds.append(Build(organisation=organisation, plugins=software.plugins, packages=packages.plugins))
    return Builds(builds=builds)
