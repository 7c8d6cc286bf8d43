"""Read a utility's meter files, of any size, in bounded memory. Read `parsing`, `checking` and `joining`."""
