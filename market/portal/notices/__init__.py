"""E-mail notices that people choose: the page, what is due, and how it is sent."""
