"""Plug-ins for pytest, and what tests of every package need to start programs."""
