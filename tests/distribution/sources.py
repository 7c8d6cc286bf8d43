"""The files that make up the distributed package."""

ROOMS = ("chaincode", "identity", "loadtest", "market", "network", "wattloom")
SOURCES = (*ROOMS, "pyproject.toml", "README.md", "LICENSE")
