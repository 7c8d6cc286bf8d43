"""The add-on's pages: pairing, devices and their check."""
