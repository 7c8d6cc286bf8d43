"""Replay: run the real market service on measured days."""
