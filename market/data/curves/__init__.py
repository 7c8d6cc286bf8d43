"""Load curves: the series that a reader has found are chosen, put on a grid of time, and checked."""
