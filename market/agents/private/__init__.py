"""A home's private trades: the family decides on its page, and its agent pays, settles and declares."""
