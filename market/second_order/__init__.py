"""Second-order coordination: homes find prices in few rounds, from sums of their answers."""
