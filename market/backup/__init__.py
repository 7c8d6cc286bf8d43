"""A town in one file: taken while the market runs, verified, and restored on another machine."""
