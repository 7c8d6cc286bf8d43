"""A town of two organisations whose members do whatever may pay, over all contracts of a market together.

Utilities also do their daily duty: they open periods and bill what meters show.
"""

from collections import Counter
from collections.abc import Callable
from random import Random

from chaincode.accounts.contract import accounts
from chaincode.accounts.records import (
    Account,
    Amount,
    CreditLimit,
    Issuer,
    PageOfOrganisations,
    Party,
    Supply,
    Transfer,
)
from chaincode.api import Caller, ChaincodeError, Int64Array, Page
from chaincode.auction.contract import auction
from chaincode.auction.matching import Pricing
from chaincode.auction.messages import (
    OfferRef,
    OpenMarket,
    OrderRef,
    PlaceOffer,
    PlaceOrder,
    RequestEnergy,
    SetTariff,
)
from chaincode.auction.records import Offer, Order, OrderTerms, Request, Side
from chaincode.escrow.agreements import Agreement, AgreementRef, Deploy
from chaincode.escrow.contract import escrow
from chaincode.governance.contract import governance
from chaincode.metering.contract import metering
from chaincode.metering.records import (
    BillHomes,
    CommitReadings,
    HomeAmount,
    HomeBill,
    OpenPeriod,
    PageOfPeriod,
    Part,
    Rule,
    Sharing,
    Vouched,
)
from chaincode.registry.contract import registry
from chaincode.registry.records import Home, HomeId
from chaincode.services.contract import services
from chaincode.testing import MemoryLedger, caller
from chaincode.transactive.contract import transactive
from chaincode.transactive.messages import Confirm, Join, OpenSession, SessionId, SessionView, SubmitDecision
from chaincode.transactive.terms import Terms
from tests.chaincode import settling
from tests.chaincode.services.greedy_grid import GreedyGrid

DAY_S, HOUR_S = 86_400, 3_600
BEGIN_S = 1_700_006_400
"""The beginning of a day (UTC)."""
GRID, FEED_IN = 300_000, 60_000
LIMIT_WH, MONEY_NANO, CREDIT_NANO = 5_000, 10**11, 10**10
ORGANISATIONS = ("north", "south")
AUDITOR = caller("north.audit", "auditor")


class GreedyTown(MemoryLedger):
    """Four greedy homes and an honest one in each organisation; `random` decides who does what next."""

    def __init__(self, random: Random) -> None:
        contracts = [accounts, registry, governance, metering, auction, transactive, escrow, services]
        super().__init__(contracts, time_s=BEGIN_S - DAY_S)
        self.random = random
        self.refusals: Counter[str] = Counter()
        self.periods: list[tuple[str, int]] = []
        self.sessions: list[str] = []
        self.placed: list[tuple[Caller, str, Order]] = []
        self.asked: list[tuple[str, Request]] = []
        self.deployed: list[Agreement] = []
        self.offered: list[tuple[Caller, str, Request, Offer]] = []
        self.greedy = [caller(f"{name}.h{at}", "home") for name in ORGANISATIONS for at in range(4)]
        self.honest = [caller(f"{name}.honest", "home") for name in ORGANISATIONS]
        self.thieves = [caller(f"south.thief{at}", "home") for at in range(2)]
        """Two homes that trade with each other and let nothing flow."""
        self.drawn_wh: Counter[str] = Counter()
        """What honest homes have drawn in all."""
        for name in ORGANISATIONS:
            self.found(name)
        self.grid = GreedyGrid(self, ORGANISATIONS)

    def officer(self, organisation: str, role: str) -> Caller:
        return caller(f"{organisation}.{role}", role)

    @property
    def everybody(self) -> list[Caller]:
        utilities = [self.officer(name, "utility") for name in ORGANISATIONS]
        return [*self.homes, *utilities, *self.grid.buyers]

    @property
    def homes(self) -> list[Caller]:
        return [*self.greedy, *self.honest, *self.thieves]

    def found(self, name: str) -> None:
        self.let_issue(name, 10**15)
        utility, bank = self.officer(name, "utility"), self.officer(name, "settlement-agent")
        homes = [home for home in self.homes if home.organisation == name]
        for who in (utility, *homes):
            self.submit(who, "accounts:open", Party(party_id=who.party_id))
            self.submit(bank, "accounts:mint", Amount(party_id=who.party_id, amount_nano=MONEY_NANO))
        for thief in self.thieves:
            if thief.organisation == name:
                credit = CreditLimit(party_id=thief.party_id, limit_nano=CREDIT_NANO)
                self.submit(utility, "accounts:set_credit_limit", credit)
        for home in homes:
            registered = Home(party_id=home.party_id, limit_wh=LIMIT_WH)
            self.submit(self.officer(name, "registrar"), "registry:register_home", registered)
        pricing = Pricing.UNIFORM if name == "north" else Pricing.MID_PRICE
        self.submit(
            utility, "auction:open_market", OpenMarket(market_id=name, gate_closure_s=300, pricing=pricing)
        )

    def tried(self, who: Caller, function: str, argument, result=None):
        """Call, and note a refusal; any other exception is a bug that ends the test."""
        try:
            if result is None:
                return self.submit(who, function, argument)
            return self.call(who, function, argument, result)
        except ChaincodeError as refusal:
            self.refusals[refusal.code] += 1
            return None

    # Daily duties

    def begin_day(self, day_start_s: int) -> None:
        """Set tomorrow's tariffs, open its metering periods, and let honest homes buy what they will need."""
        flat = {"grid_nano_per_wh": Int64Array([GRID]), "feed_in_nano_per_wh": Int64Array([FEED_IN])}
        for name in ORGANISATIONS:
            utility = self.officer(name, "utility")
            self.submit(
                utility, "auction:set_tariff", SetTariff(market_id=name, day_start_s=day_start_s, **flat)
            )
            period = OpenPeriod(
                slot_start_s=day_start_s,
                slots=24,
                shortfall_nano_per_wh=Int64Array([GRID]),
                surplus_nano_per_wh=Int64Array([FEED_IN]),
                sharing=self.key(name),
                wait_s=HOUR_S,
                correct_s=2 * HOUR_S,
            )
            self.submit(utility, "metering:open_period", period)
            self.periods.append((name, day_start_s))
        for home in self.honest:
            terms = OrderTerms(
                side=Side.BUY, energy_wh=1_000, price_nano_per_wh=self.random.randint(FEED_IN, GRID)
            )
            at_s = day_start_s + self.random.randrange(24) * HOUR_S
            order = PlaceOrder(market_id=home.organisation, slot_start_s=at_s, terms=terms)
            self.submit(home, "auction:place_order", order)

    def end_day(self, day_start_s: int) -> None:
        """Let utilities bill what flowed: greedy homes do anything, honest ones what they planned."""
        rows = {home.party_id: self.flow(home) for home in self.homes}
        for name in ORGANISATIONS:
            own = {home: row for home, row in rows.items() if home.startswith(f"{name}.")}
            self.grid.measure(name, day_start_s, own)
            settling.settle(self, self.officer(name, "utility"), day_start_s, own)
            self.grid.prove(name, day_start_s, own)

    def key(self, organisation: str) -> Sharing:
        """Return how neighbours share: by use in the north, by fixed parts and then by use in the south."""
        prices = {
            "inside_nano_per_wh": Int64Array([(GRID + FEED_IN) // 2]),
            "fee_nano_per_wh": Int64Array([0]),
        }
        if organisation == "north":
            return Sharing(**prices, rounds=[Rule.USE])
        parts = [Part(party_id=home.party_id, parts=1) for home in self.homes if home.organisation == "south"]
        return Sharing(**prices, rounds=[Rule.FIXED, Rule.USE], parts=parts)

    def flow(self, home: Caller) -> list[int]:
        """Return what a home's meter shows of a day."""
        if home in self.honest:
            self.drawn_wh[home.party_id] += 24_000
            return [1_000] * 24
        flows = home not in self.thieves and self.random.random() < 0.1
        return [self.random.randint(-LIMIT_WH, LIMIT_WH) * flows for _ in range(24)]

    # Whatever may pay

    def act(self) -> None:
        """Let somebody do something."""
        deeds: list[Callable[[Caller], object]] = [
            self.order, self.order, self.cancel, self.ask, self.offer, self.offer, self.withdraw,
            self.open_session, self.play, self.play, self.play, self.pay, self.pay_in, self.lie, self.rob,
            self.steal, self.borrow, self.sell, self.buy, self.grid.buy, self.grid.serve, self.grid.serve,
        ]  # fmt: skip
        self.random.choice(deeds)(self.random.choice(self.greedy))

    def soon_s(self) -> int:
        """Return the beginning of an hour within the next day, or now and then of any other."""
        ahead = self.random.choice((*range(1, 24), -1, 10**5))
        return (self.time_s // HOUR_S + ahead) * HOUR_S

    def order(self, who: Caller) -> None:
        market_id, draw = self.random.choice(ORGANISATIONS), self.random
        terms = OrderTerms(
            side=draw.choice(list(Side)),
            energy_wh=draw.randint(1, LIMIT_WH),
            price_nano_per_wh=draw.randint(FEED_IN - 100, GRID + 100),
            partner=draw.choice((None, draw.choice(self.greedy).party_id)),
            green_only=draw.random() < 0.1,
            local_only=draw.random() < 0.1,
        )
        request = PlaceOrder(market_id=market_id, slot_start_s=self.soon_s(), terms=terms)
        placed = self.tried(who, "auction:place_order", request, Order)
        if placed:
            self.placed.append((who, f"{market_id}/{request.slot_start_s}", placed))

    def cancel(self, who: Caller) -> None:
        if self.placed:
            owner, where, order = self.random.choice(self.placed)
            market_id, start = where.split("/")
            meant = OrderRef(market_id=market_id, slot_start_s=int(start), order_id=order.order_id)
            self.tried(self.random.choice((who, owner)), "auction:cancel_order", meant)

    def ask(self, who: Caller) -> None:
        market_id, draw = self.random.choice(ORGANISATIONS), self.random
        request = RequestEnergy(
            market_id=market_id,
            start_s=self.soon_s() + draw.choice((0, 900)),
            duration_s=draw.choice((900, 3_600)),
            need_wh=draw.randint(1, LIMIT_WH),
            bidding=draw.random() < 0.8,
            offers_s=draw.randint(1, 3_000),
        )
        asked = self.tried(who, "auction:request_energy", request, Request)
        if asked:
            self.asked.append((market_id, asked))

    def offer(self, who: Caller) -> None:
        if self.asked:
            market_id, asked = self.random.choice(self.asked[-5:])
            where = {
                "market_id": market_id,
                "slot_start_s": asked.slot_start_s,
                "request_id": asked.request_id,
            }
            price = self.random.randint(FEED_IN, GRID)
            request = PlaceOffer(**where, energy_wh=self.random.randint(1, LIMIT_WH), price_nano_per_wh=price)
            offer = self.tried(who, "auction:place_offer", request, Offer)
            if offer:
                self.offered.append((who, market_id, asked, offer))

    def withdraw(self, who: Caller) -> None:
        if self.offered:
            owner, market_id, asked, offer = self.random.choice(self.offered[-5:])
            where = {
                "market_id": market_id,
                "slot_start_s": asked.slot_start_s,
                "request_id": asked.request_id,
            }
            self.tried(owner, "auction:withdraw_offer", OfferRef(**where, offer_id=offer.offer_id))

    def open_session(self, who: Caller) -> None:
        terms = Terms(
            slot_start_s=self.soon_s(),
            slots=self.random.randint(1, 6),
            rho_nano=10**8,
            primal_tolerance_nano_kwh=10**6,
            dual_tolerance_nano_per_kwh=10**6,
            max_iterations=4,
            join_s=600,
            round_s=300,
            confirm_s=300,
            price_cap_nano_per_wh=GRID,
            repair_limit_wh=1_000,
        )
        invited = sorted(home.party_id for home in self.random.sample(self.greedy, 4))
        request = OpenSession(session_id=f"s{self.height}", homes=invited, terms=terms)
        if self.tried(self.officer(who.organisation, "coordinator"), "transactive:open_session", request):
            self.sessions.append(request.session_id)

    def play(self, who: Caller) -> None:
        """Join, decide and answer in a recent session, for some steps or to its end."""
        if not self.sessions:
            return
        meant = SessionId(session_id=self.random.choice(self.sessions[-2:]))
        for _ in range(self.random.randint(1, 9)):
            try:
                view = self.evaluate(who, "transactive:read_session", meant, SessionView)
            except ChaincodeError:
                return  # a void session is forgotten after a day
            for home in self.greedy:
                if home.party_id in view.homes and self.random.random() < 0.9:
                    self._play(home, meant.session_id, view)

    def _play(self, home: Caller, session_id: str, view: SessionView) -> None:
        draw, slots = self.random, view.session.terms.slots
        if view.progress.phase == "joining":
            self.tried(home, "transactive:join", Join(session_id=session_id))
        elif view.progress.phase == "iterating":
            trades = Int64Array(draw.randint(-LIMIT_WH, LIMIT_WH) * 10**6 for _ in range(slots))
            decision = SubmitDecision(
                session_id=session_id, iteration=view.progress.iteration, trades_nano_kwh=trades
            )
            self.tried(home, "transactive:submit_decision", decision)
        elif view.progress.phase == "confirming":
            accept = draw.random() < 0.7
            answer = Confirm(
                session_id=session_id,
                proposal=view.progress.proposal,
                accept=accept,
                withdraw=not accept and draw.random() < 0.5,
            )
            self.tried(home, "transactive:confirm", answer)

    def pay(self, who: Caller) -> None:
        """Give some or all of one's money to a friend."""
        friend = self.random.choice(self.greedy)
        free_nano = self.account(who).free_nano  # with credit, which nobody gives away
        if free_nano and friend != who:
            amount_nano = self.random.choice((free_nano, self.random.randint(1, free_nano)))
            self.tried(who, "accounts:transfer", Transfer(payee=friend.party_id, amount_nano=amount_nano))

    def sell(self, who: Caller) -> None:
        """Sell energy to whoever pays first, now and then for more than there is."""
        terms = Deploy(
            energy_wh=self.random.randint(1, LIMIT_WH),
            amount_nano=self.random.choice((1, 10**8, 10**18)),
            expires_at_s=self.time_s + self.random.randint(0, DAY_S),
        )
        if deployed := self.tried(who, "escrow:deploy", terms, Agreement):
            self.deployed.append(deployed)

    def buy(self, who: Caller) -> None:
        """Pay for energy, and let the buyer or somebody else confirm it."""
        if self.deployed:
            named = AgreementRef(agreement_id=self.random.choice(self.deployed[-5:]).agreement_id)
            self.tried(who, "escrow:pay", named)
            self.tried(self.random.choice((who, *self.greedy)), "escrow:confirm", named)

    def pay_in(self, who: Caller) -> None:
        amount = Amount(party_id=who.party_id, amount_nano=MONEY_NANO)
        self.tried(self.officer(who.organisation, "settlement-agent"), "accounts:mint", amount)

    def lie(self, who: Caller) -> None:
        """Vouch for a large export of one's own, and bill the utility for it."""
        _, day_start_s = self.random.choice(self.periods or [("", 0)])
        digest = settling.digest_of([-LIMIT_WH] * 24)
        hashed = Vouched(party_id=who.party_id, digest=digest)
        self.tried(
            who, "metering:commit_readings", CommitReadings(slot_start_s=day_start_s, readings=[hashed])
        )
        earned = HomeAmount(party_id=who.party_id, digest=digest, amount_nano=-(10**9))
        self.tried(who, "metering:bill_homes", BillHomes(slot_start_s=day_start_s, sums=1, bills=[earned]))

    def borrow(self, who: Caller) -> None:
        """Let a home have credit, or lose what it does not use."""
        limit = CreditLimit(party_id=who.party_id, limit_nano=self.random.choice((0, CREDIT_NANO)))
        self.tried(self.officer(who.organisation, "utility"), "accounts:set_credit_limit", limit)

    def steal(self, _: Caller) -> None:
        """Let one thief sell to the other, and hide what it has earned before anybody reads its meter."""
        seller, buyer = self.thieves
        own_nano = self.account(seller).own_nano
        if own_nano:
            self.submit(seller, "accounts:transfer", Transfer(payee=buyer.party_id, amount_nano=own_nano))
        at_s, price = (self.time_s // HOUR_S + self.random.randint(1, 20)) * HOUR_S, FEED_IN
        for thief, other, side in ((seller, buyer, Side.SELL), (buyer, seller, Side.BUY)):
            terms = OrderTerms(side=side, energy_wh=LIMIT_WH, price_nano_per_wh=price, partner=other.party_id)
            self.tried(
                thief,
                "auction:place_order",
                PlaceOrder(market_id=thief.organisation, slot_start_s=at_s, terms=terms),
            )

    def rob(self, who: Caller) -> None:
        """Let an officer of the other organisation try what it may do at home."""
        [other] = [name for name in ORGANISATIONS if name != who.organisation]
        theirs = Amount(party_id=who.party_id, amount_nano=10**9)
        self.tried(self.officer(other, "settlement-agent"), "accounts:burn", theirs)
        self.tried(self.officer(other, "registrar"), "registry:move_out", HomeId(party_id=who.party_id))
        utility = self.officer(other, "utility")
        credit = CreditLimit(party_id=who.party_id, limit_nano=10**9)
        self.tried(utility, "accounts:set_credit_limit", credit)
        _, day_start_s = self.random.choice(self.periods or [("", 0)])
        owed = HomeAmount(party_id=who.party_id, digest="0" * 64, amount_nano=10**9)
        self.tried(utility, "metering:bill_homes", BillHomes(slot_start_s=day_start_s, sums=1, bills=[owed]))

    # What must hold

    def account(self, who: Caller) -> Account:
        return self.evaluate(AUDITOR, "accounts:statement", Party(party_id=who.party_id), Account)

    def check_money(self) -> None:
        """Money is what was issued, and organisations stand for all of it."""
        accounts = [self.account(who) for who in self.everybody]
        assert all(account.balance_nano >= -account.credit_limit_nano for account in accounts)
        held_nano = sum(account.total_nano for account in accounts)
        supply = self.evaluate(AUDITOR, "accounts:total", None, Supply)
        issuers = self.evaluate(AUDITOR, "accounts:list_issuers", PageOfOrganisations(), Page[Issuer]).items
        assert held_nano == supply.total_nano == sum(issuer.liable_nano for issuer in issuers)

    def bills(self, organisation: str, day_start_s: int) -> list[HomeBill]:
        wanted = PageOfPeriod(organisation=organisation, slot_start_s=day_start_s)
        return self.evaluate(AUDITOR, "metering:list_bills", wanted, Page[HomeBill]).items
