"""A home without a market: its own tariff, its spot prices, its saving, and the process of its agent."""
