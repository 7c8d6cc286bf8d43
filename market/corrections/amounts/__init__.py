"""What a change adds to an invoiced month. These functions compute, and store nothing."""
