"""Agents that plan and trade for the homes of a utility, each under a key with limits."""
