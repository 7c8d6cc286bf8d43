"""Locust users, one in each file. Give a file to `locust -f`, or copy it."""
