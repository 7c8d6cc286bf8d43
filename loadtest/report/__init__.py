"""Results of load tests: their records, the page, comparisons, and machines for a number of homes."""
