"""Changing a market's tariff. `market/corrections/` corrects prices that have been billed."""
