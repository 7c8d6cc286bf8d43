"""Readers of standard formats of meter data."""
