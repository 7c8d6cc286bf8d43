"""Wattloom's identities: signatures, certificates and their verifiers, and the service that enrols meters."""
