"""The office: pages on which staff keep customers, invoices and the bank. They share the console's frame."""
