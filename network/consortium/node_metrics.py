"""The Prometheus metrics in which a node reports the validators, its links and its member's certificates."""

from collections.abc import Iterator

from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from network.consortium.expiry import certificate_ends
from network.consortium.layout import NetworkFolder, NodeFolder
from network.consortium.redialling import Redialling
from network.signing import spare_validators


class NodeMetrics(Collector):
    """Reports what `wattloom network status` raises alarms for."""

    def __init__(self, folder: NodeFolder, links: Redialling) -> None:
        self._folder = folder
        self._links = links

    def collect(self) -> Iterator[GaugeMetricFamily]:
        """Yield the metrics. Those of the validators have no value while the node starts or catches up."""
        survey = self._links.survey
        peer_ids = {peer.partition("@")[0] for peer in self._links.peers}
        signs = GaugeMetricFamily("wattloom_validator_signs", "1 if the validator signs.", labels=["node"])
        for each in survey.validators:
            signs.add_metric([each.node], each.signs)
        yield signs

        spare = GaugeMetricFamily("wattloom_validators_spare", "How many more validators may fail.")
        if survey.validators:
            spare.add_metric([], spare_validators(survey.validators))
        yield spare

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
