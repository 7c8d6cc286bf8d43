"""E-mail notices that people subscribe to: the page, finding due notices, and sending them."""
