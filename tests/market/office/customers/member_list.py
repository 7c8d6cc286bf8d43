"""A community's list of members, as its billing program exports it."""

from tests.market.meter_files.splits.samples import point_id

IBAN = "AT611904300234573201"
EXPORT = (
    "Mit. Nr.|Name 1|Name 2|Titel|Status|Mitglied seit.|E-Mail|Telefonnummer|SteuerNr.|Ust.|IBAN.|"
    "Kontoinhaber|Bankname|DebitType|Mandat-Ref.|Mandat-Dat.|PLZ|Ort|Straße|HausNr.||EEG-Role|teilnahme als|"
    "Status|Mitgliedstarif|Zählpunkt|ZP-Status|ZpNr.|Zählpunktname|registriert|Bezugsrichtung|Teilnahme Fkt.|"
    "WechselrichterNr.|PLZ|Ort|Straße|HausNr.|aktiviert|deaktiviert|Zp. Tarifname|Umspannwerk"
)

IDA = f"1|Ida|Beispiel|Dr.|ACTIVE||ida@example.org||||{IBAN}|||CORE|M-1|2025-05-03|4020|Linz|Feldweg|3"
OTTO = f"002|Otto|Probe||ACTIVE|2024-01-01|||||{IBAN}|||B2B|M-2|0001-01-01|4020|Linz|Am Bach|1"


def exported(member, number, direction, state="ACTIVE"):
    plant = f"{point_id(number)}|{state}|||2024-01-01|{direction}|50 %||4030|Ebelsberg|Acker|9"
    return f"{member}||EEG_USER|Privat|ACTIVE|Basis|{plant}|2024-02-01|2999-12-31|Standard|"


MEMBERS = [
    EXPORT,
    exported(IDA, 1, "GENERATION"),
    exported(IDA, 2, "CONSUMPTION"),
    exported(IDA, 3, "CONSUMPTION"),
    exported(OTTO, 4, "GENERATION"),
    exported(OTTO, 5, "CONSUMPTION", "REJECTED"),
]
