"""One session: the coordinator sends a method's questions to all homes, and adds up their masked answers.

A home that does not answer in time, or not as asked, has dropped out for good. The question that it missed
is discarded, and no home answers it again under another roster. The method then starts again with the homes
that are left.
"""

import asyncio
from collections.abc import Mapping

from market.coordination import coordination_pb2 as wire
from market.coordination.connections import HomeConnection, Traffic
from market.coordination.errors import (
    CoordinationError,
    Malformed,
    MaskingError,
    NoAgreement,
    RosterRefused,
    TooFewHomes,
    TooLate,
    WrongSize,
)
from market.coordination.masked_sums import MaskedAnswer, check_size, unmask
from market.coordination.messages import (
    AgreedPrices,
    AnswerShape,
    Bounds,
    Conclusion,
    CoordinatorMethod,
    agreed_prices_to_wire,
    question_to_wire,
    roster_to_wire,
)
from market.coordination.questions import Question, SecondOrderError, Totals
from market.coordination.roster import MaskingRoster
from wattloom.logs import log


class HomesDroppedOut(Exception):
    """Homes have dropped out, and the question is discarded; the roster no longer has them."""


class HomesPoll:
    """Sends questions to a session's homes and sums their answers; `exchanges` counts complete rounds."""

    def __init__(
        self,
        connections: Mapping[str, HomeConnection],
        roster: MaskingRoster,
        *,
        shape: AnswerShape,
        answer_s: float,
    ) -> None:
        self.roster = roster
        self.exchanges = 0
        self.drop_outs = 0
        self._connections = dict(connections)
        self._shape = shape
        self._answer_s = answer_s
        self._number = 0
        self._broadcast(wire.TakePartResponse(roster=roster_to_wire(roster)))

    async def ask(self, question: Question) -> Totals:
        """Return the totals of every home's answer.

        Raises
        ------
        HomesDroppedOut : homes have dropped out
        TooFewHomes : too few homes are left
        MasksDoNotCancel : the homes' masks do not cancel
        """
        self._number += 1
        asked = question_to_wire(self._number, question)
        waiting = {party_id: connection.ask(asked) for party_id, connection in self._connections.items()}
        await asyncio.wait(waiting.values(), timeout=self._answer_s, return_when=asyncio.FIRST_EXCEPTION)
        addends, vetoes = self._shape(question.kind)
        answers = self._usable(waiting, addends, vetoes)
        found = unmask(answers, self.roster.parties, addends=addends, vetoes=vetoes)
        self.exchanges += 1
        return Totals(homes=found.homes, sums=found.sums, vetoed=found.vetoed)

    def _usable(
        self, waiting: Mapping[str, asyncio.Future[MaskedAnswer]], addends: int, vetoes: int
    ) -> dict[str, MaskedAnswer]:
        """Return every home's answer; if one is missing or malformed, drop its home and raise."""
        answers: dict[str, MaskedAnswer] = {}
        gone: set[str] = set()
        broken_off = any(answer.done() and answer.exception() for answer in waiting.values())
        for party_id, answer in waiting.items():
            if answer.done() and answer.exception() is None:
                try:
                    check_size(party_id, answer.result(), addends=addends, vetoes=vetoes)
                    answers[party_id] = answer.result()
                except WrongSize as error:
                    self._connections[party_id].reject(Malformed(str(error)))
                    gone.add(party_id)
            elif answer.done():
                gone.add(party_id)
            elif not broken_off:
                self._connections[party_id].reject(TooLate(f"no answer within {self._answer_s:g} s"))
                gone.add(party_id)
        if gone:
            self._drop(gone)
            raise HomesDroppedOut
        return answers

    def _drop(self, gone: set[str]) -> None:
        self.drop_outs += len(gone)
        log.info("homes dropped out", party_ids=sorted(gone), left=len(self._connections) - len(gone))
        for party_id in gone:
            del self._connections[party_id]
        try:
            self.roster = self.roster.without(gone)
        except RosterRefused as refused:
            raise TooFewHomes(f"{len(gone)} homes dropped out: {refused}") from refused
        self._broadcast(wire.TakePartResponse(drop_out=wire.DropOut(party_ids=sorted(gone))))

    def end(self, result: wire.TakePartResponse) -> None:
        """Send the session's result to the homes that are left, and close their connections."""
        self._broadcast(result)
        for connection in self._connections.values():
            connection.close()

    def _broadcast(self, message: wire.TakePartResponse) -> None:
        for connection in self._connections.values():
            connection.send(message)


async def run_session(
    method: CoordinatorMethod, connections: Mapping[str, HomeConnection], *, bounds: Bounds, traffic: Traffic
) -> AgreedPrices:
    """Run a method among the homes that have joined, and send them its result or the reason for failure.

    Raises
    ------
    TooFewHomes : too few homes have joined, or are left
    NoAgreement : the method failed, the masks do not cancel, or it took too long
    """
    try:
        roster = MaskingRoster.of({party_id: connection.key for party_id, connection in connections.items()})
    except RosterRefused as refused:
        _dismiss(connections, str(refused))
        raise TooFewHomes(f"{len(connections)} homes have joined: {refused}") from refused
    poll = HomesPoll(connections, roster, shape=method.shape, answer_s=bounds.answer_s)
    try:
        async with asyncio.timeout(bounds.session_s):
            agreed = _agreed_prices(await _conclude(method, poll, drop_outs=bounds.drop_outs), poll, traffic)
    except (CoordinationError, MaskingError, SecondOrderError, TimeoutError) as error:
        reason = str(error) or f"no result within {bounds.session_s:g} s"
        poll.end(wire.TakePartResponse(failure=reason))
        if isinstance(error, TooFewHomes):
            raise
        raise NoAgreement(reason) from error
    poll.end(wire.TakePartResponse(agreed_prices=agreed_prices_to_wire(agreed)))
    log.info("coordinated", homes=agreed.homes, rounds=agreed.rounds, exchanges=agreed.exchanges)
    return agreed


async def _conclude(method: CoordinatorMethod, poll: HomesPoll, *, drop_outs: int) -> Conclusion:
    """Run the method, from its start again whenever homes have dropped out."""
    while True:
        try:
            return await _run(method, poll)
        except HomesDroppedOut:
            if poll.drop_outs > drop_outs:
                raise NoAgreement(
                    f"{poll.drop_outs} homes have dropped out, at most {drop_outs} may"
                ) from None


async def _run(method: CoordinatorMethod, poll: HomesPoll) -> Conclusion:
    steps = method.begin(len(poll.roster.keys))
    try:
        question = next(steps)
        while True:
            question = steps.send(await poll.ask(question))
    except StopIteration as end:
        conclusion: Conclusion = end.value
        return conclusion
    finally:
        steps.close()


def _agreed_prices(conclusion: Conclusion, poll: HomesPoll, traffic: Traffic) -> AgreedPrices:
    return AgreedPrices(
        prices_per_kwh=conclusion.prices_per_kwh,
        rho=conclusion.rho,
        homes=len(poll.roster.keys),
        rounds=conclusion.rounds,
        exchanges=poll.exchanges,
        drop_outs=poll.drop_outs,
        bytes_received=traffic.received,
        bytes_sent=traffic.sent,
    )


def _dismiss(connections: Mapping[str, HomeConnection], reason: str) -> None:
    for connection in connections.values():
        connection.send(wire.TakePartResponse(failure=reason))
        connection.close()
