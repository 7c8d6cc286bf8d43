"""The HTTP API for a utility's own systems, under `/api/v1`. See docs/how-to/utility/api.md."""
