"""Wattloom's ledger: the application, the two engines that order its transactions, gateway and client."""
