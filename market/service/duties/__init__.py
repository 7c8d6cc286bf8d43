"""The service's scheduled tasks, called duties, with one module for each subject.

Work that is due once each morning is a step in `morning.STEPS`. A new duty with a time of its own needs:

1. a member of `Duty`, and its events in `events_of`, both in `market.storage.agenda`; the journal stores a
   member's number, so existing ones keep theirs;
2. a file here, with a function that returns a `DutyResult` and is safe to repeat after a crash;
3. a row in `DUTIES` of `market.service.run`.
"""
