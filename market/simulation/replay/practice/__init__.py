"""A practice market: the real service and portal, with made-up customers, meters and a bank."""

PRACTICE = "practice.json"
"""The file that marks a folder as a practice market."""
