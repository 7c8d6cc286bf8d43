"""Measured days as a living town: the market runs on them as it does in life."""
