"""Errors of the reference meter.

MeterError
|-- MeterUnusable     its folder is missing, in use, or of another meter or ledger
|-- NoKeyLeft         the epoch has no unused one-time key of a published tree
|-- NotReceived       the meter has received less energy in that time that has no receipt yet
|-- AlreadyRead       a slot has another reading
|-- AlreadyReceipted  the same subject has a receipt over another amount, or for another contract
+-- NotVouched        a witness refuses to sign
"""

from wattloom.errors import WattloomError


class MeterError(WattloomError):
    """Base of every error that the meter raises."""


class MeterUnusable(MeterError):
    """The meter's folder cannot be used."""


class NoKeyLeft(MeterError):
    """The meter has no usable one-time key left for the epoch."""

    def __init__(self, *, epoch: int, discarded: int) -> None:
        why = f"; {discarded} trees were discarded after a restored backup" if discarded else ""
        super().__init__(f"epoch {epoch}: no one-time key is left{why}: ask for more trees in the next epoch")
        self.epoch = epoch
        self.discarded = discarded


class NotReceived(MeterError):
    """A receipt was requested for more energy than the meter has received and not yet signed for."""

    def __init__(self, *, left_wh: int) -> None:
        super().__init__(
            f"the meter has received {left_wh} Wh in that time that have no receipt yet: sign for no more"
        )
        self.left_wh = left_wh


class AlreadyRead(MeterError):
    """A different reading is already stored for a slot, or for a part of it."""

    def __init__(self, *, slot_start_s: int) -> None:
        super().__init__(f"the slot from {slot_start_s} already has a different reading, which is kept")
        self.slot_start_s = slot_start_s


class AlreadyReceipted(MeterError):
    """The meter has already signed a different receipt for this subject, and signs only one."""

    def __init__(self, subject: str, energy_wh: int, contract: str) -> None:
        super().__init__(
            f"{subject} has a receipt over {energy_wh} Wh for {contract}; there is one for each subject"
        )
        self.subject = subject
        self.energy_wh = energy_wh
        self.contract = contract


class NotVouched(MeterError):
    """A witness refuses to sign; unless `final`, it may sign later."""

    def __init__(self, reason: str, *, final: bool = True) -> None:
        super().__init__(reason)
        self.final = final
