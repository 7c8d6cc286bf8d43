"""Load curves: select the series that a reader found, put them on a regular time grid, and check them."""
