"""The ways in which a step can end, other than by success."""


class Fault(AssertionError):
    """The market differs from the model. `kind` names the check that has found it."""

    def __init__(self, kind, message):
        super().__init__(f"{kind}: {message}")
        self.kind = kind


class Refused(Exception):
    """The market has refused an action that it may refuse."""


class NothingToDo(Exception):
    """The action makes no sense now, such as a refund when nobody has a credit."""


def require(condition, kind, message):
    if not condition:
        raise Fault(kind, message)


def only_if(condition):
    if not condition:
        raise NothingToDo
