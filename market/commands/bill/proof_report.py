"""Proofs of bills on the command line: write one, or check it offline and say what it shows."""

from datetime import UTC, datetime
from pathlib import Path

import msgspec
import typer

from chaincode.api.records import encode
from identity import files
from market.billing.bills.proof import BillProof, ProofInvalid, ProofResult, check_proof
from market.billing.bills.split_proof import SplitProof, SplitVerdict, check_split_proof
from market.local_time import name_days
from market.tariffs.home_choices import TariffChoice
from market.tariffs.invoice_lines import to_cents
from market.units import money
from network.chain.errors import ChainError
from network.chain.genesis import Genesis
from network.proofs import public_genesis
from wattloom.terminal import fail, show_facts

HASH_BYTES = 32


def check_offline(file: Path, proof: BillProof | SplitProof, genesis: str | None, *, as_json: bool) -> None:
    """Print what a proof shows; end the command with 1 unless it is valid and its bills are right."""
    if genesis is None:
        fail(
            f"{file}: is a proof; add --genesis with the ledger's genesis hash. The file names "
            f"{proof.state.lineage.genesis_hash.hex()}: compare that with your contract, or ask a member of "
            "the network"
        )
    try:
        verdict = _checked(proof, _trusted_hash(genesis))
    except ProofInvalid as error:
        fail(_printable(f"{file}: proves nothing: {error}"), exit_code=1)
    if as_json:
        show_facts(msgspec.to_builtins(verdict), as_json=True)
    else:
        for name, value in _lines(verdict) if isinstance(verdict, ProofResult) else _split_lines(verdict):
            show_facts({name: _printable(value)}, as_json=False)
    if verdict.wrong:
        raise typer.Exit(1)


def write_proof(proof: BillProof | SplitProof, to: Path) -> None:
    """Write a proof to a new file, and say how to check it; end the command if it would prove nothing."""
    genesis_hash = proof.state.lineage.genesis_hash
    try:
        _checked(proof, genesis_hash)
    except ProofInvalid as error:
        fail(f"no proof is written: {error}")
    files.write_new(to, encode(proof), mode=files.PRIVATE)
    typer.echo(f"check it with: wattloom bill check {to} --genesis {genesis_hash.hex()}")


def _checked(proof: BillProof | SplitProof, genesis_hash: bytes) -> ProofResult | SplitVerdict:
    if isinstance(proof, SplitProof):
        return check_split_proof(proof, genesis_hash)
    return check_proof(proof, genesis_hash)


def _split_lines(verdict: SplitVerdict) -> list[tuple[str, str]]:
    def totals(name: str, received_milli_wh: int | None, given_milli_wh: int | None) -> list[tuple[str, str]]:
        if received_milli_wh is None or given_milli_wh is None:
            return []
        return [
            (name, f"{received_milli_wh / 10**6:.3f} kWh received, {given_milli_wh / 10**6:.3f} kWh given")
        ]

    bill = verdict.bill
    return [
        ("home", bill.party_id),
        ("ledger", f"{verdict.chain_id}, after block {verdict.height}"),
        ("transaction", bill.tx_id),
        *([("corrects", bill.corrects)] if bill.corrects else []),
        *(
            (
                each.direction.value,
                f"{each.point}: {each.milli_wh / 10**6:.3f} kWh at {each.nano_per_wh / 10**4:g} cents",
            )
            for each in verdict.points
        ),
        ("energy", f"{_amount(to_cents(bill.amount_nano), '')}without VAT"),
        *totals("community", verdict.received_milli_wh, verdict.given_milli_wh),
        *totals("all bills", verdict.billed_received_milli_wh, verdict.billed_given_milli_wh),
        (
            "not proven",
            "VAT and fixed fees; and that the energy is the grid operator's: compare it in its portal",
        ),
        *([("WRONG", each) for each in verdict.wrong] or [("found", "right")]),
    ]


def _trusted_hash(genesis: str) -> bytes:
    """Return the genesis hash from `--genesis`, which is a hexadecimal hash or the path of a genesis file."""
    try:
        if len(found := bytes.fromhex(genesis)) == HASH_BYTES:
            return found
    except ValueError:
        pass
    try:
        return public_genesis(Genesis.decode(Path(genesis).read_bytes())).hash
    except OSError:
        fail(f"--genesis {genesis}: write 64 hexadecimal digits, or name the ledger's genesis.json")
    except ChainError as error:
        fail(f"--genesis {genesis}: {error}")


def _lines(verdict: ProofResult) -> list[tuple[str, str]]:
    bills = verdict.bills
    signed = datetime.fromtimestamp(verdict.signed_s, UTC)
    first, last = bills[0].day, bills[-1].day
    lines = [
        ("home", verdict.party_id),
        ("ledger", f"{verdict.chain_id}, after block {verdict.height}, signed {signed:%Y-%m-%d %H:%M} UTC"),
        ("bills", str(first) if first == last else f"{len(bills)} from {first} to {last}"),
    ]
    lines += [("tariff", _in_words(each)) for each in verdict.tariffs or ()]
    if verdict.outside:
        lines.append(("outside market", ", ".join(name_days(verdict.outside))))
    if joint := [bill.day for bill in bills if bill.is_joint]:
        lines.append(("joint rebate", ", ".join(name_days(joint))))
    if corrected := [bill for bill in bills if bill.version > (2 if bill.is_joint else 1)]:
        lines.append(("corrected", ", ".join(f"{bill.day} (version {bill.version})" for bill in corrected)))
    if by_meter := [str(each.day) for each in bills if each.quality == "signed"]:
        lines.append(("meter signed", ", ".join(by_meter)))
    if len(bills) == 1 and bills[0].tx_id:
        lines.append(("transaction", bills[0].tx_id))
    if verdict.total_nano is not None and verdict.rebate_nano is not None:
        rebate = f"{money(to_cents(verdict.rebate_nano))} {verdict.currency}"
        total = _amount(to_cents(verdict.total_nano), verdict.currency)
        after = f", after a rebate of {rebate}" if verdict.rebate_nano else ""
        lines.append(("energy", f"{total} without VAT{after}"))
    if verdict.invoice_cents is not None:
        name = "if invoiced" if verdict.invoice is None else f"invoice {verdict.invoice.number}"
        total = _amount(verdict.invoice_cents, verdict.currency)
        lines.append((name, f"{total} with VAT, fixed and peak charges"))
    lines += [("not proven", each) for each in verdict.unproven]
    return lines + ([("WRONG", each) for each in verdict.wrong] or [("found", "right")])


def _in_words(choice: TariffChoice) -> str:
    words = choice.name or "the main tariff"
    if choice.feed_in_cents_per_kwh is not msgspec.UNSET:
        words += f" with {choice.feed_in_cents_per_kwh:f} cents per kWh for feed-in"
    if choice.since:
        words += f" from {choice.since}"
    return f"{words}; compare that with your contract"


def _amount(cents: int, currency: str) -> str:
    return f"{'earns' if cents < 0 else 'costs'} {money(abs(cents))} {currency}"


def _printable(text: str) -> str:
    """Strip terminal control characters from untrusted text."""
    return "".join(each if each.isprintable() else "?" for each in text)
