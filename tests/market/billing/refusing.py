"""A client whose ledger refuses one function."""

from network.client import Refused


class Refusing:
    """Refuses one query or transaction with a code, and passes all others on to a client."""

    def __init__(self, client, function, code="FORBIDDEN"):
        self._client = client
        self._function = function
        self._code = code

    def evaluate(self, function, arguments, result_type):
        self._check(function)
        return self._client.evaluate(function, arguments, result_type)

    async def submit(self, function, arguments, result_type):
        self._check(function)
        return await self._client.submit(function, arguments, result_type)

    def _check(self, function):
        if function == self._function:
            raise Refused(self._code, {}, "needs another role")

    def __getattr__(self, name):
        return getattr(self._client, name)
