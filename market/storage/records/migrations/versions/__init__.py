"""The migration scripts, numbered in the order in which they run."""
