"""Letters to customers: reminders, and what has been sent by e-mail."""
