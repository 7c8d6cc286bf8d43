"""The portal: people see, understand and steer their energy. How to add a page: docs/portal.md."""
