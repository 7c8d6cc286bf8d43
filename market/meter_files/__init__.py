"""Readers of meter and weather files: tables, NEM12 and Green Button. Start at `meter_file`."""
