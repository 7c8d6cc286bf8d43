"""Back up a running market into one file, verify it, and restore it on another machine."""
