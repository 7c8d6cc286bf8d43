"""What a market would bring to the homes of a meter file. Read `months`, `cases`, `figures` and `report`."""
