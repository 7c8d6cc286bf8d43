"""Simulations: homes to try a market on, and replays of past days by the real service."""
