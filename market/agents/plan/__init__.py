"""A home's plan for the next day: solving it, keeping it, and its reasons."""
