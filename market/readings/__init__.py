"""Meter readings: the inbox, file imports, certified meters, the readings of a day's bills, and estimates."""
