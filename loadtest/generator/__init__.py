"""What runs inside Locust: open arrivals, exact percentiles, and the base classes of users."""
