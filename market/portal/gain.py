"""The figure that answers "does this pay off?", with which Today, Money and each bill begin."""

from collections.abc import Sequence
from enum import StrEnum
from typing import Self

import msgspec

from market.billing.invoicing.neighbour_energy import NeighbourEnergy


class LossCause(StrEnum):
    """The part of a result that has cost a home the most."""

    UNDELIVERED = "undelivered"
    PRICES = "prices"
    TRADES = "trades"
    """One of the two above; an agent at home cannot tell which."""
    WEAR = "wear"
    DEVICES = "devices"
    PENALTIES = "penalties"


def trading_cause(gain_nano: float, charge_nano: float) -> LossCause:
    """Tell whether trades have lost more by the charges for undelivered energy, or by their prices."""
    lost_by_prices_nano = -gain_nano - charge_nano
    return LossCause.UNDELIVERED if charge_nano > lost_by_prices_nano else LossCause.PRICES


class Gain(msgspec.Struct, frozen=True, kw_only=True):
    """What the community has brought a home on some billed days, with VAT; negative: a loss.

    Fields
    ------
    total_nano : the whole gain, from sharing, trading and services to the grid
    trading_nano : the part that trades have added to it; None without a trade whose price is known
    devices_nano : the estimated part, before VAT, that comes from steering devices for the community. None if
        the devices are not known; the total then compares only the bills with the tariff
    devices_vat_nano : the VAT on that part. It can be the larger amount, because only purchases bear VAT
    invoiced_nano : the saving against the tariff alone, as the month's invoice states it
    charge_nano : the charges for undelivered trades, which `trading_nano` includes; None if unknown
    wear_nano : the cost of extra battery wear, as far as it is known; `devices_nano` includes it
    earned_nano : the part, before VAT, that comes from services to the grid, less penalties
    neighbours : the energy from and to neighbours, with its prices; None for an agent at home
    """

    total_nano: int
    trading_nano: int | None = None
    devices_nano: int | None = None
    charge_nano: int | None = msgspec.field(default=None, name="unkept_nano")
    wear_nano: int = 0
    earned_nano: int = 0
    neighbours: NeighbourEnergy | None = None
    devices_vat_nano: int = 0
    invoiced_nano: int | None = None

    @property
    def steering_nano(self) -> int:
        """The part that comes from steering devices, with its VAT."""
        return (self.devices_nano or 0) + self.devices_vat_nano

    @property
    def on_tariff_nano(self) -> int:
        """The gain against the same metered energy at the tariff alone, which is the invoice's baseline."""
        return self.total_nano - self.steering_nano if self.invoiced_nano is None else self.invoiced_nano

    def as_invoiced(self, saved_nano: int) -> Self:
        """Return the gain with an invoice's saving, which is also the total unless devices add to it."""
        total_nano = self.total_nano if self.devices_nano else saved_nano
        return msgspec.structs.replace(self, total_nano=total_nano, invoiced_nano=saved_nano)

    @property
    def cause(self) -> LossCause | None:
        """The main cause of a loss; None if no part is negative."""
        if (self.trading_nano or 0) < min(self.steering_nano, self.earned_nano, self._rest_nano, 0):
            return self.cause_in_trading
        return self.cause_beside_trading

    @property
    def cause_in_trading(self) -> LossCause:
        """The main cause of a loss by trading."""
        if self.charge_nano is None:
            return LossCause.TRADES
        return trading_cause(self.trading_nano or 0, self.charge_nano)

    @property
    def cause_beside_trading(self) -> LossCause | None:
        """The main cause of a loss by everything else; None if the largest part has no name."""
        if self._rest_nano < min(self.steering_nano, self.earned_nano):
            return None
        if self.steering_nano < min(self.earned_nano, 0):
            return LossCause.WEAR if self.wear_nano > -self.steering_nano / 2 else LossCause.DEVICES
        return LossCause.PENALTIES if self.earned_nano < 0 else None

    @property
    def _rest_nano(self) -> int:
        return self.total_nano - (self.trading_nano or 0) - self.steering_nano - self.earned_nano

    @classmethod
    def summed(cls, days: Sequence[Self]) -> Self | None:
        """Return the gain of several days, or None if there are none."""
        if not days:
            return None
        trading = [day.trading_nano for day in days if day.trading_nano is not None]
        devices = [day.devices_nano for day in days if day.devices_nano is not None]
        charges = [day.charge_nano for day in days if day.charge_nano is not None]
        neighbours = [day.neighbours for day in days if day.neighbours is not None]
        return cls(
            total_nano=sum(day.total_nano for day in days),
            trading_nano=sum(trading) if trading else None,
            devices_nano=sum(devices) if devices else None,
            devices_vat_nano=sum(day.devices_vat_nano for day in days),
            charge_nano=sum(charges) if charges else None,
            wear_nano=sum(day.wear_nano for day in days),
            earned_nano=sum(day.earned_nano for day in days),
            neighbours=NeighbourEnergy.summed(neighbours) if neighbours else None,
        )
