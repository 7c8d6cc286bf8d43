"""A network's description from YAML text."""

from network.consortium.spec import spec_of
from wattloom.yaml_form import parse_yaml


def parse_spec(text):
    return spec_of(parse_yaml(text))
