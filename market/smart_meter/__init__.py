"""The reference meter: it holds its keys, has witnesses certify them, and signs readings and receipts."""
