"""Meter readings: the inbox, file imports, the choice of readings for a day's bills, and estimates."""
