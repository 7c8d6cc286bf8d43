"""Control within a slot: from the plan's targets and telemetry to set points."""
