"""A practice market: the real service and portal, with made-up customers, meters and a bank."""
