"""My home: its devices, its meter, its keys and its data."""
