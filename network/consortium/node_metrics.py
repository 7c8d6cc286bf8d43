"""The Prometheus metrics in which a node reports the validators, its links, certificates and plug-ins."""

from collections.abc import Iterator

from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from network.application.rules import RuleBook
from network.application.watchdog import long_calls
from network.consortium.engine_supervisor import EngineSupervisor
from network.consortium.expiry import certificate_ends
from network.consortium.layout import NetworkFolder, NodeFolder
from network.consortium.plugin_alarms import disagreement_at
from network.consortium.upgrade_alarms import lacking, planned_upgrade
from network.signing import spare_validators
from network.state.history import read_version
from network.state.store import Store


class NodeMetrics(Collector):
    """Reports what `wattloom network status` raises alarms for."""

    def __init__(self, folder: NodeFolder, links: EngineSupervisor) -> None:
        self._folder = folder
        self._links = links

    def collect(self) -> Iterator[GaugeMetricFamily]:
        """Yield the metrics. Those of the validators have no value while the node starts or catches up."""
        survey = self._links.survey
        peer_ids = {peer.partition("@")[0] for peer in self._links.peers}
        signs = GaugeMetricFamily("wattloom_validator_signs", "1 if the validator signs.", labels=["node"])
        for validator in survey.validators:
            signs.add_metric([validator.node], validator.signs)
        yield signs

        spare = GaugeMetricFamily("wattloom_validators_spare", "How many more validators may fail.")
        if survey.validators:
            spare.add_metric([], spare_validators(survey.validators))
        yield spare

        behind = "How many blocks the node lacks if it is far behind its peers; otherwise 0."
        yield GaugeMetricFamily("wattloom_node_behind_blocks", behind, survey.heights.behind_blocks)
        waiting = "Transactions that wait in the node's mempool."
        yield GaugeMetricFamily("wattloom_node_waiting_transactions", waiting, survey.waiting)

        linked = GaugeMetricFamily(
            "wattloom_peer_connected",
            "1 if this node hears from a validator among its peers.",
            labels=["node"],
        )
        for seat in self._links.seats:
            if seat.node_id in peer_ids:
                linked.add_metric([seat.node], survey.hears(seat.node_id))
        yield linked

        ends = GaugeMetricFamily(
            "wattloom_certificate_end_seconds",
            "When a certificate expires, Unix time.",
            labels=["certificate"],
        )
        network = NetworkFolder(self._folder.path.parent.parent)  # a container has only the node's folder
        for certificate in certificate_ends(network, [self._folder]):
            ends.add_metric([certificate.name], certificate.end_s)
        yield ends


class UpgradeMetrics(Collector):
    """Reports the parts of a planned upgrade that the node lacks."""

    def __init__(self, name: str, store: Store, rules: RuleBook) -> None:
        self._name = name
        self._store = store
        self._rules = rules

    def collect(self) -> Iterator[GaugeMetricFamily]:
        """Yield the metric."""
        stops = GaugeMetricFamily(
            "wattloom_node_stops_at_height",
            "The block at which the node stops, because it lacks planned rules or a planned plug-in.",
            labels=["node", "lacks"],
        )
        if (plan := planned_upgrade(self._store)) is not None:
            for part in lacking(plan, versions=self._rules.versions, plugins=self._rules.plugins):
                stops.add_metric([self._name, part], plan.from_height)
        yield stops


class PluginMetrics(Collector):
    """Reports the trouble that plug-ins cause. Each metric has values only while its trouble lasts."""

    def __init__(self, folder: NodeFolder, store: Store) -> None:
        self._folder = folder
        self._store = store

    def collect(self) -> Iterator[GaugeMetricFamily]:
        """Yield the metrics."""
        labels = ["height", "function"]
        stuck = GaugeMetricFamily("wattloom_plugin_call_stuck", "1 if a call does not end.", labels=labels)
        for place in {(str(call.height), *call.functions) for call in long_calls(self._folder.calls_path)}:
            stuck.add_metric(place, 1)
        yield stuck

        differ = GaugeMetricFamily(
            "wattloom_results_differ", "1 if nodes disagree on a block.", labels=labels
        )
        with self._store.snapshot() as view:
            version = read_version(view)
        if version is not None and (found := disagreement_at(self._folder, version.height)):
            differ.add_metric([str(found.height), ", ".join(found.functions) or "no plug-in"], 1)
        yield differ
