"""What a market would bring to the homes of meter files. Read `files`, `cases`, `figures` and `report`."""
