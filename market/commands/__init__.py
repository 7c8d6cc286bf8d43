"""`wattloom market`: the commands that put service, portal and replay together."""
