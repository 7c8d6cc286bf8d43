"""The former name of `missed_debts`. Installed plug-ins may import it, and a ledger needs its plug-ins."""

# ruff: noqa: F401

from chaincode.metering.missed_debts import KEPT_DAYS, KIND, LetDownDay
from chaincode.metering.missed_debts import MAX_NANO as MOST_NANO
from chaincode.metering.missed_debts import record_debts as settle_let_down
