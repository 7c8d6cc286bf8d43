"""The service's work for certified meters: identity service, the ledger's registry, simulated meters."""
