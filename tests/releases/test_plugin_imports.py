"""A ledger needs its plug-ins to verify its blocks, so the former names in `chaincode` stay importable."""

import subprocess
import sys
from pkgutil import resolve_name

import pytest

RENAMED_LIMITS = {
    "governance.observers": "OBSERVERS",
    "governance.proposals": "OPEN WITHDRAWN",
    "governance.seats": "SEATS",
    "metering.joint_records": "OFFERED_WH",
    "metering.matching": "NANO",
    "metering.official_split": "MILLI_WH",
    "metering.settlement": "ACROSS_WH",
    "transactive.circle_rounds": "DELAY_ROUNDS EXTENSIONS",
    "transactive.conduct": "FAULTS",
    "transactive.confirming": "PROPOSALS",
    "transactive.masked_records": "DISCARDED FLOW MOVED",
    "transactive.proposals": "LEAVING",
}
FORMER_NAMES = {
    **{
        f"{module}:MOST_{name}": f"{module}:MAX_{name}"
        for module, names in RENAMED_LIMITS.items()
        for name in names.split()
    },
    "metering.joint_sharing:Rest": "metering.joint_sharing:NetPosition",
    "metering.by_meter:SlotBill": "metering.slot_bill:SlotBill",
    "metering.by_meter:flowed_nano_kwh": "metering.by_meter:delivered_nano_kwh",
    "metering.by_meter:let_down_wh": "metering.by_meter:missed_by_partners_wh",
    "metering.let_down:LetDownDay": "metering.missed_debts:LetDownDay",
    "metering.let_down:MOST_NANO": "metering.missed_debts:MAX_NANO",
    "metering.let_down:settle_let_down": "metering.missed_debts:record_debts",
    "registry.meters:read_meter": "registry.meter_registration:read_meter",
}


@pytest.mark.parametrize(("former", "current"), FORMER_NAMES.items())
def test_a_former_name_is_the_current_object(former, current):
    assert resolve_name(f"chaincode.{former}") is resolve_name(f"chaincode.{current}")


def test_importing_wattloom_installs_no_import_hook():
    script = (
        "import sys; before = list(sys.meta_path); "
        "import wattloom, chaincode, identity, network, market; print(sys.meta_path == before)"
    )
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    assert done.stdout == "True\n"
