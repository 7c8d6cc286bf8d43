"""The former name of `meter_registration`. Installed plug-ins may import it, and a ledger needs them."""

# ruff: noqa: F401

from chaincode.registry.meter_registration import certify_meter, enrol_meters, find_announced, read_meter
