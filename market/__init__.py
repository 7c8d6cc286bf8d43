"""Wattloom's market: home energy models, market data, coordination of a community's trades."""
