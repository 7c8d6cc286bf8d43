"""The service's duties, one subject a file; `market.service.run` has their table."""
