"""Interpret a table of meter data: its layout, header, columns and rows. Start at `reader`."""
