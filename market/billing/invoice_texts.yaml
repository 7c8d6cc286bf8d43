# What invoices say, in each language. {Names} in braces are filled in.
months:
  en: [January, February, March, April, May, June, July, August, September, October, November, December]
  de: [Januar, Februar, März, April, Mai, Juni, Juli, August, September, Oktober, November, Dezember]
date: {en: "{day} {month} {year}", de: "{day}. {month} {year}"}

invoice: {en: "Invoice {number}", de: "Rechnung {number}"}
correction: {en: "Invoice {number}, corrects {corrects}", de: "Rechnung {number}, berichtigt {corrects}"}
title: {en: "Your energy in {month}", de: "Ihre Energie im {month}"}
left_out:
  en: "The market was closed on these days, so this invoice leaves them out: {days}."
  de: "An diesen Tagen war der Markt geschlossen, daher enthält diese Rechnung sie nicht: {days}."
issued_on: {en: Date, de: Datum}
period: {en: Period, de: Zeitraum}
home: {en: Home, de: Haushalt}
tariff: {en: Tariff, de: Tarif}

to_pay: {en: To pay, de: Zu zahlen}
to_get: {en: You get, de: Sie bekommen}
collect:
  en: We collect this amount from your account {iban} on {day}.
  de: Wir ziehen den Betrag am {day} von Ihrem Konto {iban} ein.
transfer:
  en: "Please transfer it by {day} to {iban}, with the reference {reference}."
  de: "Bitte überweisen Sie ihn bis {day} auf {iban}, mit dem Verwendungszweck {reference}."
pay_out:
  en: We transfer this amount to your account {iban} by {day}.
  de: Wir überweisen den Betrag bis {day} auf Ihr Konto {iban}.
no_bank:
  en: Please tell us your bank account, so that we can pay you.
  de: Bitte nennen Sie uns Ihr Bankkonto, damit wir Ihnen das Geld überweisen können.
nothing: {en: There is nothing to pay., de: Es ist nichts zu zahlen.}
rebate:
  en: This month includes your community rebate of {rebate}, before VAT.
  de: Dieser Monat enthält Ihren Gemeinschaftsrabatt von {rebate}, ohne USt.
services:
  en: You earned {earned} by services to the grid.
  de: Mit Diensten für das Netz haben Sie {earned} verdient.
tariff_costs:
  en: At the tariff alone, the same metered energy would cost {alone} in all.
  de: Zum Tarif allein würde dieselbe gemessene Energie insgesamt {alone} kosten.
tariff_earns:
  en: At the tariff alone, the same metered energy would earn {alone} in all.
  de: Zum Tarif allein würde dieselbe gemessene Energie insgesamt {alone} einbringen.
rounded: {en: Each amount is rounded to cents by itself., de: Jeder Betrag ist für sich auf Cent gerundet.}
worse:
  en: This invoice is {more} worse for you than that.
  de: Diese Rechnung ist für Sie um {more} schlechter.

from_neighbours: {en: From neighbours, de: Von Nachbarn}
from_utility: {en: From us, de: Von uns}
to_neighbours: {en: To neighbours, de: An Nachbarn}
to_utility: {en: To us, de: An uns}
chart: {en: "Each day, in kWh", de: "Jeder Tag, in kWh"}

changed:
  en: "Readings or shares have changed. The month now makes {total} in place of {before}. Changed days:"
  de: "Messwerte oder Anteile haben sich geändert. Der Monat macht jetzt {total} statt {before}. Geänderte Tage:"
changed_day: {en: "{day}: {before} kWh, now {after} kWh", de: "{day}: {before} kWh, jetzt {after} kWh"}
shared_day: {en: "{day}: energy from or to neighbours", de: "{day}: Energie von oder an Nachbarn"}
more_days: {en: "and {number} more days", de: "und {number} weitere Tage"}

lines: {en: What you pay for, de: Wofür Sie zahlen}
quantity: {en: Quantity, de: Menge}
price: {en: Price, de: Preis}
mean: {en: "avg. {price}", de: "ø {price}"}
amount: {en: Amount, de: Betrag}
net: {en: Charges without VAT, de: Kosten ohne USt.}
vat: {en: "VAT {percent} %", de: "USt. {percent} %"}
income: {en: Paid to you for energy, de: Ihr Erlös für Energie}
total: {en: Total, de: Summe}
before: {en: "Invoice {corrects}", de: "Rechnung {corrects}"}
carried: {en: Earned in earlier months, de: In früheren Monaten verdient}
left: {en: Stays in your account in the market, de: Bleibt auf Ihrem Konto im Markt}

ledger: {en: How this fits the ledger, de: So passt das zum Ledger}
ledger_text:
  en: The community's ledger bills your energy every day. Everybody in the community can check that nobody has changed it.
  de: Das Ledger der Gemeinschaft rechnet Ihre Energie jeden Tag ab. Alle in der Gemeinschaft können prüfen, dass niemand es geändert hat.
trades_nano: {en: Energy traded with neighbours, de: Mit Nachbarn gehandelte Energie}
bills_nano: {en: Energy as metered and shared, de: Gemessene und geteilte Energie}
services_nano: {en: Services to the grid, de: Dienste für das Netz}
on_trades_nano: {en: Charges on traded energy, de: Abgaben auf gehandelte Energie}
fixed_nano: {en: Fixed charges, de: Feste Kosten}
vat_nano: {en: VAT, de: USt.}
rounding_nano: {en: Rounding to cents, de: Rundung auf Cent}

check: {en: How to check this invoice, de: So prüfen Sie diese Rechnung}
check_text:
  en: "The table that comes with this invoice ({file}) has your energy and its price for each quarter hour or hour. Get the month's proof in the portal or from us, and run: wattloom bill check FILE --genesis HASH. It computes this invoice again, offline."
  de: "Die Tabelle zu dieser Rechnung ({file}) hat Ihre Energie und ihren Preis für jede Viertelstunde oder Stunde. Holen Sie den Nachweis des Monats im Portal oder bei uns, und starten Sie: wattloom bill check DATEI --genesis HASH. Das rechnet diese Rechnung offline nach."
questions: {en: "Questions? {contact}", de: "Fragen? {contact}"}

# What the program itself calls lines and units; the tariff's own names stay as they are.
names:
  Energy from neighbours: {de: Energie von Nachbarn}
  Trades not kept: {en: "Traded, not used or delivered", de: "Gehandelt, nicht genutzt oder geliefert"}
  Agreed but not delivered or used: {de: "Vereinbart, aber nicht geliefert oder genutzt"}
  Private trades reversed: {de: Private Geschäfte rückabgewickelt}
  Energy sold to neighbours: {de: An Nachbarn verkaufte Energie}
  Demand response: {de: Lastverschiebung für das Netz}
  Reserve for the grid: {de: Reserve für das Netz}
  Promised to the grid and not delivered: {de: Dem Netz zugesagt und nicht geliefert}
  Energy fed in: {de: Eingespeiste Energie}
  spot price: {de: Börsenpreis}
  month: {de: Monat}
  months: {de: Monate}
  day: {de: Tag}
  days: {de: Tage}
