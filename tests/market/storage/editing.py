"""Edits that an operator makes to the `market.toml` of an existing market."""

import json
import re


def with_setting(text, name, value):
    text, count = re.subn(rf"(?m)^{name} = \S+", f"{name} = {json.dumps(value)}", text)
    assert count == 1, name
    return text


def with_kind(text, kind):
    return with_setting(text, "kind", kind)


def on_network(text, membership):
    network = membership.parameters()
    ledger = f'[ledger]\ngateways = {json.dumps(list(network.gateways))}\ngateway_ca = "tls-ca.pem"'
    text, count = re.subn(r"(?m)^\[ledger\]\naddress = .*", ledger, text)
    assert count == 1
    return with_setting(text, "gate_closure_minutes", network.gate_closure_minutes)
