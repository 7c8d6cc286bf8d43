"""Describes the reviews of the plug-ins that are installed on this machine, for operators."""

from collections.abc import Mapping

from network.application import rules
from network.application.build_log import describe_risk
from network.application.rules import PluginRejected


def plugin_findings(plugins: Mapping[str, int]) -> list[str]:
    """Return a sentence for each finding in these plug-ins, which are given by name and version."""
    if not plugins:
        return []
    try:
        book = rules.installed_rules()
    except PluginRejected as error:
        return [f"the linter did not run, because {error}"]
    sentences = []
    for name, version in plugins.items():
        review = book.reviews.get((name, version))
        if review is None:
            sentences.append(f"the linter did not check {name} {version}, which is not installed here")
            continue
        sentences += [f"{name} {version}: {finding}" for finding in review.findings]
        sentences += [describe_risk(name, version, risk) for risk in review.risks]
        if review.reload_reason:
            sentences.append(f"{name} {version} is slow: {review.reload_reason}")
    return sentences
