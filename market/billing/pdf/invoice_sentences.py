"""The prose of an invoice: payment terms, savings, special days and corrections."""

from collections.abc import Iterator
from typing import Final

from market.billing.bank import sepa
from market.billing.invoicing.home_month import MAX_ROUNDING_NANO, DayFigures
from market.billing.invoicing.invoice_balance import Remainder
from market.billing.invoicing.issued import ONE_VALUE, DocumentKind, IssuedInvoice
from market.billing.pdf.correction_reasons import reason_sentences
from market.billing.pdf.invoice_kinds import TITLES, special_payment, states_vat
from market.billing.pdf.invoice_lead import debit_sentences
from market.billing.pdf.invoice_private_trades import private_sentences, total_with_purses_cents
from market.billing.wording import Wording
from market.tariffs.invoice_lines import to_cents

MAX_DAYS: Final = 6
"""Most changed days that a correction lists."""

NAMES_DIRECTIONS: Final = 8
"""From this format on, a correction says whether energy was drawn or fed in."""


def title_of(issued: IssuedInvoice, words: Wording) -> str:
    """Return the document's kind and number, such as Invoice 17."""
    title = words.say(TITLES[issued.extras.kind], number=issued.printed_number)
    if issued.extras.statement:  # the partner writes its own document, so this one bills nothing in its name
        return title
    numbers = issued.numbers
    if numbers and issued.extras.kind is DocumentKind.INVOICE:
        parts = (
            numbers.invoice and words.say("Invoice %(number)s", number=numbers.invoice),
            numbers.credit_note
            and words.say("Self-billed credit note %(number)s", number=numbers.credit_note),
        )
        title = " · ".join(filter(None, parts))
    if issued.corrects is not None and issued.extras.kind is DocumentKind.INVOICE:
        title = words.say(
            "%(invoice)s, corrects %(number)s",
            invoice=title,
            number=issued.printed(*issued.corrected_numbers),
        )
    return " · ".join((title, words.say("Self-billing"))) if issued.has_credit_note and not numbers else title


def transfer_reference(issued: IssuedInvoice, words: Wording) -> str:
    """Return what the customer quotes in a transfer. Bank files and the ledger use `issued.reference`."""
    if statement := issued.extras.statement:
        return statement.reference
    if rest := issued.transfer_rest:
        if not issued.utility.printed_reference:
            return f"invoice-{rest.number}"
        return rest.printed or words.say("Invoice %(number)s", number=rest.number)
    if not issued.utility.printed_reference:
        return f"invoice-{issued.claim_number}"
    if issued.numbers:
        return issued.numbers.invoice or issued.numbers.credit_note
    return words.say("Invoice %(number)s", number=issued.claim_number)


def payment_sentences(issued: IssuedInvoice, words: Wording) -> list[str]:
    """Return how the amount is paid, and what else is open; for a debit, this is the pre-notification."""
    payment = _own_payment if issued.extras.copy_of is None else _reissue_payment
    return [*(special_payment(issued, words) or payment(issued, words)), *_balance_sentences(issued, words)]


def _reissue_payment(issued: IssuedInvoice, words: Wording) -> list[str]:
    once = words.say(
        "This amount counts only once. Payments for invoice %(number)s count for this invoice, and its "
        "due date stays: %(day)s.",
        number=issued.printed(issued.claim_number),
        day=words.day(issued.due_on),
    )
    reference = words.say("Payment reference: %(reference)s", reference=transfer_reference(issued, words))
    return [once, reference]


def _balance_sentences(issued: IssuedInvoice, words: Wording) -> Iterator[str]:
    """Yield sentences on set-offs, held payments, earlier open invoices and remaining credit."""
    if not (balance := issued.balance):
        return
    if balance.set_off_cents > 0:
        amount = _whole(words.money(balance.set_off_cents))
        yield words.say("We have set off %(amount)s of your credit.", amount=amount)
    elif balance.used_credit_cents:
        amount = _whole(words.money(balance.used_credit_cents))
        yield words.say("We have set off %(amount)s in your favour against what you owe.", amount=amount)
    yield from debit_sentences(balance, words)
    if balance.is_held:
        yield words.say("This payment may be delayed, because we must first check the bank details.")
    if balance.other_open_cents:
        amount = _whole(words.money(balance.other_open_cents))
        if balance.remainder:
            yield words.say("Besides, %(amount)s of other invoices is still open.", amount=amount)
        else:
            yield words.say("%(amount)s of earlier invoices is still open.", amount=amount)
        if issued.customer.mandate is None:  # else we may yet collect it, and it would be paid twice
            yield words.say("Please pay that as those invoices say.")
    if balance.credit_cents:
        amount = _whole(words.money(balance.credit_cents))
        yield words.say("You still have a credit of %(amount)s.", amount=amount)


def _own_payment(issued: IssuedInvoice, words: Wording) -> list[str]:
    customer, utility, due_cents = issued.customer, issued.utility, issued.pay_cents
    iban = "".join(customer.iban.split()).upper()
    values = {"amount": _whole(words.money(abs(due_cents))), "day": words.day(issued.due_on)}
    values["iban"] = f"{iban[:4]}…{iban[-4:]}"
    if issued.balance and issued.balance.remainder:
        return _remainder_payment(issued, issued.balance.remainder, words)
    if due_cents == 0:
        return [] if issued.headline_cents else [words.say("There is nothing to pay.")]
    if due_cents < 0 and not iban:
        return [words.say("Please tell us your bank account, so that we can pay you.")]
    if due_cents < 0:
        payout = words.say("We transfer %(amount)s to your account %(iban)s by %(day)s.", **values)
        caveat = words.say("If you still owe us money, we may set that off first.")
        return [payout] if issued.balance else [payout, caveat]
    if customer.mandate is not None and sepa.can_collect(issued):
        return [
            words.say(
                "We collect %(amount)s from your account %(iban)s by SEPA direct debit on %(day)s.", **values
            ),
            words.say("Mandate reference: %(reference)s", reference=customer.mandate.reference),
            words.say("Creditor ID: %(id)s", id="".join(utility.creditor_id.split()).upper()),
        ]
    if sepa.has_qr_bill(issued):
        return [words.say("Please pay %(amount)s by %(day)s with the QR-bill on the last page.", **values)]
    values["iban"] = _whole(in_fours(utility.iban))
    return [
        words.say("Please transfer %(amount)s by %(day)s to %(iban)s.", **values),
        words.say("Payment reference: %(reference)s", reference=transfer_reference(issued, words)),
    ]


def _remainder_payment(issued: IssuedInvoice, rest: Remainder, words: Wording) -> list[str]:
    amount = _whole(words.money(rest.cents))
    origin = words.say(
        "This is what remains of invoice %(number)s, with the due date %(day)s.",
        number=rest.printed or rest.number,
        day=words.day(rest.due_on),
    )
    if not rest.by_transfer:
        return [
            origin,
            words.say("Please do not transfer it. We collect it by direct debit, or write to you."),
        ]
    if sepa.has_qr_bill(issued):
        way = [words.say("Please pay %(amount)s with the QR-bill on the last page.", amount=amount)]
    else:
        iban = _whole(in_fours(issued.utility.iban))
        way = [
            words.say("Please transfer %(amount)s to %(iban)s.", amount=amount, iban=iban),
            words.say("Payment reference: %(reference)s", reference=transfer_reference(issued, words)),
        ]
    once = words.say(
        "Pay it in place of the earlier amount. If you have paid that already, pay nothing more."
    )
    return [*way, origin, once]


def rebate_sentences(issued: IssuedInvoice, words: Wording) -> list[str]:
    """Return the sentences on the rebate, earnings from grid services, and the cost at the tariff alone."""
    sentences = []
    if rebate_cents := _stated_rebate_cents(issued):
        rebate = words.money(rebate_cents)
        if states_vat(issued):
            rebate = words.say("%(amount)s, before VAT", amount=rebate)
        sentences.append(
            words.say("These months include your community rebate of %(amount)s.", amount=rebate)
            if issued.extras.months
            else words.say("This month includes your community rebate of %(amount)s.", amount=rebate)
        )
    sentences += _joint_sentences(issued, words)
    if (earned_cents := to_cents(-issued.reconciliation.services_nano)) > 0:
        earned = words.money(earned_cents)
        sentences.append(words.say("You earned %(amount)s by services to the grid.", amount=earned))
    sentences += private_sentences(issued.invoice, words)
    if (total_cents := total_with_purses_cents(issued.invoice)) is None:
        return sentences
    if more_cents := total_cents - issued.alone_cents:
        values = {"amount": words.money(abs(issued.alone_cents))}
        sentences.append(
            words.say("At the tariff alone, the same metered energy would cost %(amount)s in all.", **values)
            if issued.alone_cents >= 0
            else words.say(
                "At the tariff alone, the same metered energy would earn %(amount)s in all.", **values
            )
        )
        sentences += _after_tariff_alone(issued, more_cents, words)
    if (
        rebate_cents
        and rebate_cents != -more_cents
        and not (issued.reconciliation.services_nano or issued.invoice.private or issued.other_meters)
    ):
        sentences.append(words.say("Each amount is rounded to cents by itself."))
    return sentences


def _stated_rebate_cents(issued: IssuedInvoice) -> int:
    """Return the rebate; 0 if it is the first page's saving again, from which only rounding sets it apart."""
    rebate_cents = issued.invoice.rounded_cents(issued.rebate_nano or 0)
    total_cents = total_with_purses_cents(issued.invoice)
    if issued.format < ONE_VALUE or not issued.neighbours:
        return rebate_cents
    if total_cents is None or total_cents == issued.alone_cents:
        return rebate_cents
    if issued.invoice.vat_cents and issued.neighbours.bought.energy_wh:  # the saving includes VAT
        return rebate_cents
    off_cents = abs(issued.alone_cents - total_cents - rebate_cents)
    rounding_cents = to_cents(MAX_ROUNDING_NANO) * max(len(issued.extras.months), 1)
    return 0 if 0 < off_cents <= rounding_cents else rebate_cents


def _after_tariff_alone(issued: IssuedInvoice, more_cents: int, words: Wording) -> Iterator[str]:
    amount = words.money(abs(more_cents))
    if issued.neighbours:  # the first page has stated the difference
        if states_vat(issued):
            yield words.say("That includes any VAT.")
    elif more_cents > 0:
        yield words.say("This invoice is %(amount)s worse for you than that.", amount=amount)
    elif any(day.peer_to_peer for day in issued.days):
        yield words.say("This invoice is %(amount)s better for you than that.", amount=amount)


def _joint_sentences(issued: IssuedInvoice, words: Wording) -> Iterator[str]:
    if energy_wh := sum(each.from_other_utilities_wh or 0 for each in issued.days):
        energy = words.kwh(energy_wh)
        yield words.say(
            "%(energy)s kWh of your shared energy came from homes of other utilities.", energy=energy
        )
    if energy_wh := sum(each.to_other_utilities_wh or 0 for each in issued.days):
        energy = words.kwh(energy_wh)
        yield words.say(
            "%(energy)s kWh of your shared energy went to homes of other utilities.", energy=energy
        )


def day_sentences(issued: IssuedInvoice, words: Wording) -> Iterator[str]:
    """Yield which days are estimated, signed, billed by the tariff alone, or left out."""
    if not issued.days:
        yield words.say("You were not our customer in this month.")
    elif issued.by_official_split:
        yield words.say(
            "We bill the energy that your grid operator has counted as shared. Your supplier bills the rest."
        )
    yield from _change_of_kind(issued, words)
    if issued.other_meters:
        yield words.say(
            "The chart and the rebate are for your own meter. All other amounts include your other meters."
        )
    elif any(each.meter for each in (*issued.invoice.charges, *issued.invoice.income)):
        yield words.say(
            "These figures are for your own meter. The line items also have your other meters and shares."
        )
    if (days := words.days(each.day for each in issued.days if each.estimated)) and issued.by_official_split:
        yield words.say(
            "* Provisional values: %(days)s. If the final ones differ, we correct the amount.", days=days
        )
    elif days:
        yield words.say(
            "* Estimated, because readings are missing: %(days)s. If they still come in time, we correct the "
            "amount.",
            days=days,
        )
    if days := words.days(each.day for each in issued.days if each.signed):
        yield words.say("Signed by your certified meter: %(days)s.", days=days)
    if days := words.days(issued.tariff_days):
        yield words.say("Billed by the tariff alone: %(days)s.", days=days)
    if days := words.days(each.day for each in issued.days if each.outside):
        yield words.say(
            "Your home took no part in sharing or trading, and pays its tariff: %(days)s.", days=days
        )
    if days := words.days(issued.late_price_days):
        yield words.say("Billed by the exchange's prices, which came late: %(days)s.", days=days)
    if late_cents := to_cents(issued.reconciliation.late_sums_nano):
        yield words.say(
            "Late readings of other meters change this invoice by %(amount)s before VAT. To keep them "
            "private, your daily bills and the table of slots leave them out, so you have no proof of this "
            "amount.",
            amount=words.money(late_cents),
        )
    if days := words.days(issued.late_days or ()):
        yield words.say(
            "Changed after the ledger had closed these days, so the ledger has no proof of the change: "
            "%(days)s.",
            days=days,
        )
    if days := words.days(issued.left_out):
        yield words.say("This invoice leaves out these days: %(days)s.", days=days)


def _change_of_kind(issued: IssuedInvoice, words: Wording) -> Iterator[str]:
    on_ledger = [day for day in issued.days if day.by_tariff_nano is None]
    sharing = words.days(day.day for day in on_ledger if not day.peer_to_peer)
    trading = words.days(day.day for day in on_ledger if day.peer_to_peer)
    if sharing and trading:
        yield words.say(
            "The kind of market changed. Days with sharing and its rebate: %(sharing)s. Days on which all "
            "energy that you did not trade was billed at your tariff: %(trading)s.",
            sharing=sharing,
            trading=trading,
        )


def correction_sentences(issued: IssuedInvoice, words: Wording) -> Iterator[str]:
    """Yield what a correction changes, a line each; nothing for a month's first invoice."""
    if issued.corrects is None:
        return
    values = {
        "number": issued.printed(*issued.corrected_numbers),
        "total": words.money(issued.invoice.total_cents),
    }
    if issued.invoice.total_cents == issued.before_cents:
        yield words.say("This corrects invoice %(number)s. Its total stays %(total)s.", **values)
    elif issued.extras.months:
        yield words.say(
            "This corrects invoice %(number)s. These months make %(total)s in place of %(before)s.",
            before=words.money(issued.before_cents),
            **values,
        )
    else:
        yield words.say(
            "This corrects invoice %(number)s. The month makes %(total)s in place of %(before)s.",
            before=words.money(issued.before_cents),
            **values,
        )
    for month in issued.extras.months:
        name = words.month(month.first)
        if issued.billed_by:
            numbers = issued.printed(*issued.billed_by[f"{month.first:%Y-%m}"])
            name = f"{name} ({words.say('Invoice %(number)s', number=numbers)})"
        yield words.say(
            "%(month)s: %(total)s in place of %(before)s",
            month=name,
            total=words.money(month.invoice.total_cents),
            before=words.money(month.before_cents or 0),
        )
    if issued.invoice.vat_treatment or issued.invoice.income_treatment:
        yield (
            words.say("It states the period anew, with its VAT, and replaces what was stated before.")
            if states_vat(issued) or issued.invoice.self_billed
            else words.say("It states the period anew, and replaces what was stated before.")
        )
    yield from reason_sentences(issued, words)
    changed = list(issued.changed_days())
    read = [(before, after) for before, after in changed if before.reading != after.reading]
    for before, after in read[:MAX_DAYS]:
        if issued.by_official_split:
            yield from _changed_shares(before, after, words)
        else:
            yield _changed_reading(before, after, words, has_direction=issued.format >= NAMES_DIRECTIONS)
    if days := words.days(after.day for _, after in read[MAX_DAYS:]):
        yield words.say("More days with other readings: %(days)s", days=days)
    others = [(before, after) for before, after in changed if before.reading == after.reading]
    if not issued.by_official_split and issued.format >= ONE_VALUE:  # only an amount may have changed
        others = [(before, after) for before, after in others if before.flows_wh != after.flows_wh]
    if days := words.days(after.day for _, after in others):
        yield (
            words.say("Other prices, or other times of the shared energy: %(days)s", days=days)
            if issued.by_official_split
            else words.say("Other amounts of energy from or to neighbours: %(days)s", days=days)
        )


def _changed_reading(before: DayFigures, after: DayFigures, words: Wording, *, has_direction: bool) -> str:
    day = words.day(after.day)
    if before.two_way_wh or after.two_way_wh:
        energy = {"before": _registers(before, words), "after": _registers(after, words)}
        return words.say("%(day)s: %(after)s in place of %(before)s", day=day, **energy)
    if not has_direction or min(before.metered_wh, after.metered_wh) >= 0:
        energy = {"before": words.kwh(before.metered_wh, 3), "after": words.kwh(after.metered_wh, 3)}
        return words.say("%(day)s: %(after)s kWh in place of %(before)s kWh", day=day, **energy)

    def net(energy_wh: int) -> str:
        if energy_wh < 0:
            return words.say("%(kwh)s kWh net feed-in", kwh=words.kwh(-energy_wh, 3))
        return words.say("%(kwh)s kWh net consumption", kwh=words.kwh(energy_wh, 3))

    energy = {"before": net(before.metered_wh), "after": net(after.metered_wh)}
    return words.say("%(day)s: %(after)s in place of %(before)s", day=day, **energy)


def _registers(day: DayFigures, words: Wording) -> str:
    return words.say(
        "%(drawn)s kWh consumption and %(fed_in)s kWh feed-in",
        drawn=words.kwh(day.from_utility_wh + day.from_neighbours_wh, 3),
        fed_in=words.kwh(day.to_utility_wh + day.to_neighbours_wh, 3),
    )


def _changed_shares(before: DayFigures, after: DayFigures, words: Wording) -> Iterator[str]:
    for name, flow in (
        ("Energy from the community", "from_neighbours_wh"),
        ("Energy to the community", "to_neighbours_wh"),
    ):
        if (old_wh := getattr(before, flow)) != (new_wh := getattr(after, flow)):
            energy = {"before": words.kwh(old_wh, 3), "after": words.kwh(new_wh, 3)}
            day = f"{words.name(name)}, {words.day(after.day)}"
            yield words.say("%(day)s: %(after)s kWh in place of %(before)s kWh", day=day, **energy)


def in_fours(iban: str) -> str:
    """Return an IBAN as it is printed on paper."""
    plain = "".join(iban.split()).upper()
    return " ".join(plain[at : at + 4] for at in range(0, len(plain), 4))


def _whole(text: str) -> str:
    """Return a text with non-breaking spaces."""
    return text.replace(" ", "\N{NO-BREAK SPACE}")
