"""What a table of meter data means: its layout, header, columns and rows. `reader` begins."""
