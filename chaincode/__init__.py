"""Wattloom's smart contracts. They use no system clock, files, sockets, floats or random numbers."""
