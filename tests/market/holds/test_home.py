import shutil
import time

import pytest
from msgspec.structs import replace

from chaincode.accounts.currencies import StateCurrency
from chaincode.api import Record
from chaincode.escrow.errors import TooFewVotes
from chaincode.escrow.offers import Offer, Offered, PublishOffer, WithdrawOffer
from chaincode.escrow.records import Exit, OrderRef, Purse, Withdraw
from chaincode.escrow.statements import publication_statement, purpose_of
from market.holds.errors import NodeRefused, NoPurse, PaymentRefused, PurseSpoiled
from market.holds.ledger import LedgerViews
from market.holds.ordering import fill_purses, renew_purse
from market.holds.payee import check_payment, prove_payment
from market.holds.wallet import SECRET_FILE, Wallet
from network.client import AsyncClient
from tests.market.holds.town import UNIT, deal, fill, running_nodes, running_town, soon
from wattloom import DAY_S


@pytest.fixture(scope="module")
def town(tmp_path_factory):
    with running_town(tmp_path_factory.mktemp("town")) as town, running_nodes(town):
        yield town


PAYEE = "south." + "ab" * 32


async def test_a_payee_can_check_what_a_home_has_committed(town):
    async with town.home("ann") as ann, town.home("bob", "south") as bob:
        await fill(ann)
        agreed = deal(bob.wallet.open_for_payments(town.term.number))
        payment = await ann.pay(agreed, expires_at_s=soon())
        await check_payment(bob, payment)
        assert ann.wallet.free_nano(ann.wallet.purses()[0]) == UNIT - agreed.price_nano
        others = replace(payment, deal=replace(agreed, payee="south." + "0" * 64))
        with pytest.raises(PaymentRefused):
            await check_payment(bob, others)
        unsigned = replace(payment.held, opening=replace(payment.held.opening, amount_nano=7))
        with pytest.raises(PaymentRefused, match="no purses of 7 nano"):
            await check_payment(bob, replace(payment, held=unsigned))
        few = replace(payment, held=replace(payment.held, votes=payment.held.votes[:2]))
        with pytest.raises(TooFewVotes):
            await check_payment(bob, few)
        with pytest.raises(PaymentRefused):
            await check_payment(bob, await ann.pay(agreed, expires_at_s=int(time.time()) + 60))


async def test_a_payment_in_another_currency_is_refused_before_delivery(town):
    def state(organisation, currency):
        with town.client(f"{organisation}.grid", "utility") as utility:
            utility.submit("accounts:state_currency", StateCurrency(currency=currency))

    async with town.home("ann") as ann, town.home("bob", "south") as bob:
        await fill(ann)
        payment = await ann.pay(deal(bob.wallet.open_for_payments(town.term.number)), expires_at_s=soon())
        state("north", "EUR")
        state("south", "CHF")
        with pytest.raises(PaymentRefused, match="another currency"):
            await check_payment(bob, payment)
        state("south", "EUR")
        await check_payment(bob, payment)


async def test_a_payment_out_of_an_offer_that_there_is_not_is_refused_before_delivery(town):
    """The ledger would never pay it, whatever the payer's meter has received."""
    async with town.home("ann") as ann, town.home("bob", "south") as bob:
        await fill(ann)
        agreed = replace(deal(bob.wallet.open_for_payments(town.term.number)), offer="ab" * 32)
        payment = await ann.pay(agreed, expires_at_s=soon())
        with pytest.raises(NodeRefused) as refusal:
            await check_payment(bob, payment)
        assert refusal.value.code == "NOT_FOUND"


async def test_a_node_puts_nothing_into_a_block_for_a_caller_without_money_at_stake(town, monkeypatch):
    async with town.home("ann") as ann:
        await fill(ann)
        purse, term, way = ann.wallet.purses()[-1], town.term.number, Exit(party_id="north.ann")
        await ann.withdraw(purse.name, 1)
        spent, nodes, submitted = ann.wallet.promises(purse.name)[-1].held, await ann.directory.present(), []
        real = AsyncClient.submit

        def submit(client, function, *more, **named):
            submitted.append(function)
            return real(client, function, *more, **named)

        monkeypatch.setattr(AsyncClient, "submit", submit)
        forged = replace(spent, commitment=replace(spent.commitment, number=2))
        for function, request, code in (
            ("withdraw", Withdraw(held=spent, exit=way), "NUMBER_USED"),
            ("withdraw", Withdraw(held=forged, exit=way), "PROOF_REFUSED"),
            ("cancel_order", OrderRef(term=term, organisation="north", order_id="ab" * 32), "NOT_FOUND"),
        ):
            with pytest.raises(NodeRefused) as refusal:
                await nodes.relay(function, request, Record)
            assert refusal.value.code == code
        with pytest.raises(NodeRefused):
            await ann.reclaim(ann.wallet.open_for_payments(term))
        assert not {"escrow:withdraw", "escrow:cancel_order", "escrow:reclaim"}.intersection(submitted)
        await fill(ann)
        for each in (each for each in ann.wallet.purses() if each.opening):  # a used one, and a new one
            with pytest.raises(NodeRefused) as refusal:
                await ann.reclaim(each.name)
            assert refusal.value.code == "TERM_OVER"


async def test_a_node_submits_an_offer_only_if_the_ledger_would_take_it(town, monkeypatch):
    async with town.home("ann") as ann:
        await fill(ann)
        purse, nodes, submitted = ann.wallet.purses()[-1], await ann.directory.present(), []
        real, key, start_s = AsyncClient.submit, ann.wallet.signer(purse), int(ann.now_s()) + 7_200
        times = {"starts_at_s": start_s, "ends_at_s": start_s + 900}
        offer = Offer(purse=purse.name, term=purse.place.term, energy_wh=9, price_nano_per_wh=1, **times)
        named = {"offer_id": purpose_of(offer)}
        signature = key.sign(publication_statement(ann.chain_id, negotiation_key=key.spki, **named))
        signed = {"public_key": key.spki, "signature": signature}
        unpaid = PublishOffer(offer=offer, negotiation_key=key.spki, key_signature=signature, **signed)
        published = replace(unpaid, opening=purse.opening)

        def submit(client, function, *more, **options):
            submitted.append(function)
            return real(client, function, *more, **options)

        async def refusal_of(function, request):
            with pytest.raises(NodeRefused) as refusal:
                await nodes.relay(function, request, Offered)
            return refusal.value.code

        monkeypatch.setattr(AsyncClient, "submit", submit)
        assert await refusal_of("publish_offer", unpaid) == "NOT_A_PURSE"
        altered = replace(published, offer=replace(offer, energy_wh=8))
        assert await refusal_of("publish_offer", altered) == "PROOF_REFUSED"
        await nodes.relay("publish_offer", published, Offered)
        assert await refusal_of("publish_offer", published) == "ALREADY_EXISTS"
        unsigned = WithdrawOffer(starts_at_s=start_s, **named, **signed)
        assert await refusal_of("withdraw_offer", unsigned) == "PROOF_REFUSED"
        assert [each for each in submitted if "offer" in each] == ["escrow:publish_offer"]


async def test_asking_for_a_purse_under_another_term_does_not_count_its_opening_twice(town):
    async with town.home("ann") as ann:
        await fill(ann)
        purse = ann.wallet.purses()[-1]
        await ann.withdraw(purse.name, 1)
        commitment = replace(ann.wallet.promises(purse.name)[-1].held.commitment, number=2)
        views = LedgerViews(ann.chain_id, ann.client)
        await views.ask(purse.name, commitment.term + 1)
        assert (await views.purse(commitment, purse.opening)).balance_nano == UNIT - 1


async def test_a_purse_promises_no_more_than_it_has(town):
    async with town.home("ann") as ann:
        await fill(ann)
        purse = ann.wallet.purses()[-1].name
        await ann.pay(deal(PAYEE, energy_wh=3_000), expires_at_s=soon(), purse=purse)
        with pytest.raises(NoPurse):
            await ann.pay(deal(PAYEE, energy_wh=3_000), expires_at_s=soon(), purse=purse)


async def test_a_payment_that_would_outlive_its_purse_is_not_made(town):
    async with town.home("ann") as ann:
        await fill(ann)
        purse = ann.wallet.purses()[-1].name
        for chosen in (purse, None):
            with pytest.raises(NoPurse):
                await ann.pay(deal(PAYEE), expires_at_s=town.term.ends_at_s + 1, purse=chosen)
        assert (await ann.pay(deal(PAYEE), expires_at_s=soon(), purse=purse)).held.commitment.number == 1


async def test_hold_nodes_record_what_they_hold(town):
    async with town.home("ann") as ann:
        await fill(ann)
        payment = await ann.pay(deal(PAYEE), expires_at_s=soon())
        await prove_payment(ann, payment)  # tells the nodes that a quorum holds it
        with town.client("north.clerk", "participant") as clerk:
            events = clerk.events(1, contract="escrow", name="holds_recorded")
            while not (covering := await prove_payment(ann, payment)):
                next(events)
    assert set(covering) <= {"east", "north", "south", "west"}


async def test_money_leaves_a_purse_for_the_account_or_for_new_purses(town):
    async with town.home("ann") as ann:
        await fill(ann, 2)
        first, second = (purse.name for purse in ann.wallet.purses()[-2:])
        assert (await ann.withdraw(first, 300)).payee == "north.ann"
        assert (await ann.look(first)).view.balance_nano == UNIT - 300
        await renew_purse(ann, second, UNIT)
        while await fill_purses(ann):
            pass
        assert (await ann.look(second)).view.balance_nano == 0
        assert ann.wallet.purses()[-1].view.balance_nano == UNIT
        with pytest.raises(NodeRefused) as refusal:
            await ann.reclaim(first)
    assert refusal.value.code == "TERM_OVER"


async def test_a_purse_is_reclaimed_after_its_term(town, monkeypatch):
    async with town.home("ann") as ann:
        await fill(ann)
        before_nano = town.free_nano("north.ann")
        monkeypatch.setattr("chaincode.escrow.payments.load_term", lambda *_: replace(town.term, ends_at_s=0))
        await ann.reclaim(ann.wallet.purses()[-1].name)
    assert town.free_nano("north.ann") == before_nano + UNIT


async def test_an_order_out_of_a_purse_that_nobody_signs_is_cancelled(town, monkeypatch):
    async with town.home("ann") as ann:
        await fill(ann)
        purse = ann.wallet.purses()[-1].name
        monkeypatch.setattr("market.holds.duties.IN_TIME_S", -DAY_S)
        await renew_purse(ann, purse, UNIT)
        assert (await ann.look(purse)).view.balance_nano == 0
        for module in ("chaincode.escrow.purses", "market.holds.ordering"):
            monkeypatch.setattr(f"{module}.SIGN_S", -DAY_S)
        await fill_purses(ann)
        assert not ann.wallet.unsigned()
        assert (await ann.look(purse)).view.balance_nano == UNIT


async def test_an_order_that_was_never_sent_is_placed_later(town):
    async with town.home("ann") as ann:
        ann.wallet.order(await ann.series(town.term.number, UNIT), 1)  # killed before it was sent
    async with town.home("ann") as ann:
        while await fill_purses(ann):
            pass
        assert ann.wallet.purses()[-1].view.balance_nano == UNIT


async def test_a_wallet_of_which_only_the_secret_is_left_finds_its_purses_by_ordering_again(town):
    async with town.home("ann", wallet="lost") as ann:
        await fill(ann, 3)
        lost, account = ann.wallet.purses(), town.free_nano("north.ann")
    secret = bytes.fromhex((town.path / "lost-wallet" / SECRET_FILE).read_text())
    Wallet.create(town.path / "found-wallet", secret=secret)
    async with town.home("ann", wallet="found") as ann:
        await fill(ann, 3)
        assert ann.wallet.purses() == lost
    assert town.free_nano("north.ann") == account


async def test_a_restored_wallet_learns_what_it_has_promised(town):
    folder, backup = town.path / "ann-wallet", town.path / "backup"
    async with town.home("ann") as ann:
        await fill(ann)
        purse = ann.wallet.purses()[-1].name
        await ann.pay(deal(PAYEE), expires_at_s=soon(), purse=purse)
    shutil.copytree(folder, backup)
    async with town.home("ann") as ann:
        await ann.pay(deal(PAYEE), expires_at_s=soon(), purse=purse)
    shutil.rmtree(folder)
    shutil.copytree(backup, folder)
    async with town.home("ann") as ann:
        payment = await ann.pay(deal(PAYEE), expires_at_s=soon(), purse=purse)
        assert payment.held.commitment.number == 3


async def test_two_copies_of_a_wallet_spoil_a_purse_and_lose_no_money(town):
    async with town.home("ann") as ann:
        await fill(ann, 2)
        purse = ann.wallet.purses()[-1].name
        await ann.pay(deal(PAYEE), expires_at_s=soon(), purse=purse)
        shutil.copytree(town.path / "ann-wallet", town.path / "twin-wallet")
        async with town.home("ann", wallet="twin") as twin:
            await twin.pay(deal(PAYEE), expires_at_s=soon(), purse=purse)
            with pytest.raises(PurseSpoiled):
                await ann.pay(deal(PAYEE, energy_wh=2), expires_at_s=soon(), purse=purse)
        with town.client("north.clerk", "participant") as clerk:
            frozen = next(clerk.events(1, contract="escrow", name="purse_frozen")).read(Purse)
        assert frozen.purse == purse
        assert (await ann.look(purse)).view.balance_nano == UNIT
        assert (await ann.pay(deal(PAYEE), expires_at_s=soon())).held.commitment.purse != purse
