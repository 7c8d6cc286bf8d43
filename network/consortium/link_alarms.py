"""Alarms that name the peers that a node does not hear from, with the likely cause and its remedy."""

import socket
from collections.abc import Container
from concurrent.futures import ThreadPoolExecutor

from network.consortium.probe import DIALLING_S, TIMEOUT_S, Probe


def link_alarms(probe: Probe, *, except_nodes: Container[str]) -> list[str]:
    """Return an alarm for each validator among a node's peers that the node does not hear from.

    Peers without a seat may have left for good, so they count only if the node hears from nobody.
    """
    survey = probe.survey
    if survey is None or probe.running_s < DIALLING_S:
        return []
    names = {seat.node_id: seat.node for seat in probe.seats}
    is_alone = not any(map(survey.hears, survey.quiet_s))
    lost = {
        node_id: address
        for node_id, _, address in (peer.partition("@") for peer in probe.settings.peers)
        if not survey.hears(node_id)
        and (node_id in names or is_alone)
        and names.get(node_id, "") not in except_nodes
    }

    def alarm(node_id: str) -> str:
        peer = f"{names.get(node_id, 'its peer')} at {lost[node_id]}"
        if node_id not in survey.quiet_s:
            return f"{probe.name}: no connection to {peer}: {_cause(lost[node_id])}"
        return (
            f"{probe.name}: {peer} has been silent for {survey.quiet_s[node_id]} s, and the dead connection "
            "keeps it from connecting again; set the sysctl net.ipv4.tcp_retries2 to 7 on this machine"
        )

    with ThreadPoolExecutor(max_workers=16) as pool:
        return list(pool.map(alarm, lost))


def _cause(address: str) -> str:
    """Try to reach a peer's port, and say what the outcome means."""
    host, _, port = address.rpartition(":")
    try:
        socket.create_connection((host, int(port)), TIMEOUT_S).close()
    except (socket.gaierror, ValueError, OverflowError):
        return "its name cannot be resolved; check this machine's DNS, and `peers` in node.json"
    except ConnectionRefusedError:
        return "nothing listens there; ask its operator to start it"
    except OSError:
        return "it cannot be reached; check the firewalls, or run `wattloom network set-host` if it has moved"
    return (
        "its port answers; if this lasts, ask its operator to run `wattloom network status`, and to check "
        "that this node is admitted and that its name resolves there"
    )
