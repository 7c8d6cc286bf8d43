"""Communities to simulate, from files of homes and weather, or from published statistics."""
