"""A clerk's work on corrections: confirm or settle a late change, and correct a billed price."""
