"""Agents that plan and trade for the homes of a utility, each under a key with limits.

The path from price to set point: `ledger` gives prices, `forecast/` load and sun, `plan/` solves the day,
`control.targets` turns the plan into one slot's targets, and `control.set_points` computes the set points.
`Agent.steer` sends them; `market.devices.guard` checks them and writes them to real devices.
"""
