"""Measurements from start to end: a scenario, a quarter hour of trading, negotiated trades."""
