"""Random communities, written in the layout of each publisher; all values are invented."""

# ruff: noqa: E501 - a publisher is one line

import zipfile
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from typing import NamedTuple

import numpy as np

from market.local_time import day_start_s, time_zone

DAYS = (date(2025, 1, 20), date(2025, 3, 29), date(2025, 6, 16), date(2025, 10, 25))
"""First days of two; in Europe the clock changes after the second and the fourth."""


@dataclass(frozen=True)
class Form:
    """How a publisher writes: lines with the fields `id`, `s` and `e` for the times, `n` for the interval's
    number, `u` and `g` for use and generation, `U` and `G` for their counters, `d` and `t` for use by day
    and at night, `kw` for the mean power of the use, and `tariff`. `{u}` is in kWh times `factor`.
    """

    layout: str
    head: str
    rows: str
    zone: str = "Europe/Vienna"
    minutes: int = 15
    factor: float = 1.0
    needs_zone: bool = False
    steady_clock: bool = False

    def __str__(self):
        return self.layout or self.head.splitlines()[-1][:40]


DE, ISO = "%d.%m.%Y %H:%M", "%Y-%m-%dT%H:%M:%S%z"
FROM_TO = "{s:%d.%m.%Y %H:%M};{e:%d.%m.%Y %H:%M}"
FLUVIUS = '{s:%d-%m-%Y;%H:%M:%S};{e:%d-%m-%Y;%H:%M:%S};="{id}";1SAG1;'
AGL = "{s:%d/%m/%Y %I:%M:%S %p},{last:%d/%m/%Y %I:%M:%S %p}"
R63 = "{id};{s:%Y-%m-%d} 00:00:00;"
FORMS = [
    Form("", "slot_start,home_id,load_kwh,pv_kwh", "{s:ISO},{id},{u},{g}"),
    Form("", "Zeit von;Zählpunkt;OBIS;Wert (kWh)", "{s:ISO};{id};1-1:1.8.0;{u}\n{s:ISO};{id};1-1:2.8.0;{g}"),
    Form("", "Report;;;\nZeit von;Bezug HT (Wh);Bezug NT (Wh);Einspeisung (Wh)", "{s:ISO};{d};{t};{g}", factor=1e3),
    Form("", "Zeit von;Bezug;;Einspeisung\n;HT;NT;\n;kWh;kWh;kWh", "{s:ISO};{d};{t};{g}"),
    Form("Fluvius", "Van (datum);Van (tijdstip);Tot (datum);Tot (tijdstip);EAN-code;Meter;Register;Volume;Eenheid", FLUVIUS + "Afname {tariff};{u};kWh\n" + FLUVIUS + "Injectie {tariff};{g};kWh", "Europe/Brussels"),
    Form("Fluvius, in French", "Du (date);Du (heure);Au (date);Au (heure);Code EAN;Compteur;Registre;Volume;Unité", FLUVIUS + "Prélèvement Jour;{u};kWh\n" + FLUVIUS + "Injection Jour;{g};kWh", "Europe/Brussels"),
    Form("Engie Netherlands", "Datum,EAN,Verbruik,Type,Piek", "{s:ISO},{id},{u},Elektriciteit,false\n{s:ISO},{id},{g},Teruglevering,false\n{s:ISO},{id},0.5,Gas,false", "Europe/Amsterdam", 60),
    Form("DSMR-reader", "Hour Start,Electricity 1 (Low),Electricity 2 (Normal),Electricity 1 Returned (Low),Electricity 2 Returned (Normal),Gas", "{s:ISO},{t},{d},0,{g},0.05", "Europe/Amsterdam", 60),
    Form("HomeWizard", "time,Import T1 kWh,Import T2 kWh,Export T1 kWh,Export T2 kWh", "{s:%Y-%m-%d %H:%M},{U},7.5,2.5,{G}", needs_zone=True),
    Form("SlimmeMeterPortal", "datum_tijd;levering_normaal;levering_laag;teruglevering_normaal;buitentemperatuur", "{e:%d-%m-%Y %H:%M:%S %z};{d};{t};{g};-", "Europe/Amsterdam"),
    Form("Enedis", "Identifiant PRM;Grandeur metier;Unite\n{id};Consommation;W\nHorodate;Valeur", "{e:ISO};{u}", "Europe/Paris", 30, 2e3),
    Form("Datadis and Spanish distributors", "CUPS;Fecha;Hora;AE_kWh;AS_KWh;AE_AUTOCONS_kWh;REAL/ESTIMADO", "{id};{s:%d/%m/%Y};{n};{u};{g};0,1;R", "Europe/Madrid", 60),
    Form("E-REDES", "CPE;{id}\nContador;Data;Hora;Consumo registado, Ativa (kW);Estado", "7;{e:%Y/%m/%d;%H:%M};{u};Real", "Europe/Lisbon", factor=4),
    Form("e-distribuzione", "Giorno;{ranges}", "{s:%d/%m/%Y};{u}", "Europe/Rome", steady_clock=True),
    Form("ESB Networks", "MPRN,Meter Serial Number,Read Value,Read Type,Read Date and End Time", "{id},7,{u},Active Import Interval (kW),{e:%d-%m-%Y %H:%M}\n{id},7,{g},Active Export Interval (kW),{e:%d-%m-%Y %H:%M}", "Europe/Dublin", 30, 2),
    Form("Octopus", "Consumption (kwh), Estimated Cost Inc. Tax (p), Start, End", "{u}, 7.75, {s:ISO}, {e:ISO}", "Europe/London", 30),
    Form("n3rgy", "timestamp (UTC),energyConsumption (kWh)", "{utc:%Y-%m-%d %H:%M},{u}", "Europe/London", 30),
    Form("Austrian energy community report", "MeteringpointID;{id};MM;{id};MM\nName;Solar Farm;;Solar Farm;\nEnergy direction;CONSUMPTION;;CONSUMPTION;\nMetercode;Gesamtverbrauch lt. Messung (bei Teilnahme gem. Erzeugung) [KWH];;Verbrauch lt. Messung entsprechend dem Teilnahmefaktor je ZP und EC-ID [KWH];\nData Completeness;Complete;;Complete;", "{s:DE};{u};L1;{d};L2"),
    Form("Austrian energy community sheet", "MeteringpointID;{id}\nEnergy direction;GENERATION", "{s:DE};{g}"),
    Form("Wiener Netze", "Datum;Zeit von;Zeit bis;Garden house - {id} - Einspeiser [kWh];;", "{s:%d.%m.%Y;%H:%M:%S};{e:%H:%M:%S};{g};"),
    Form("Wiener Netze, E-Control form", "Ende Ablesezeitraum;Messintervall;Abrechnungsmaßeinheit;{id} - Verbrauch [kWh]", "{e:ISO};QH;KWH;{u}"),
    Form("Linz Netz", "Datum von;Datum bis;Energiemenge in kWh;Ersatzwert", FROM_TO + ";{u}; "),
    Form("Linz Netz, consumption", "Datum von;Datum bis;Verbrauch in kWh;Ersatzwert", FROM_TO + ";{u};"),
    Form("Netz Niederösterreich", "Messzeitpunkt;Verbrauch (kWh);Restnetzbezug (kWh);Eigendeckung (kWh);", "{e:DE};{u};{t};{d};"),
    Form("Netz Oberösterreich", "Datum;kWh;kW;Status", "{s:DE};{u};{kw};VALID"),
    Form("Netz Burgenland", "Zählpunktbezeichnung;Kennzahl;Zählernummer\n{id};1-1:1.9.0 P.01;7\nStartdatum;Startuhrzeit;Enddatum;Enduhrzeit;Verbrauch (in kWh);Status", "{s:%d.%m.%Y;%H:%M};{e:%d.%m.%Y;%H:%M};{u};Wahrer Wert"),
    Form("Kärnten Netz", "ZP-Nummer;{id};;\nBeginn;01.01.2025;;\nEnergierichtung;Einspeisung gemessen;;\nDatum;Zeit;kWh;Status", "{s:%d.%m.%Y;%H:%M:%S};{g};Der Wert ist gültig"),
    Form("Kärnten Netz, with OBIS codes", "Startdatum;Enddatum;Zählpunktbezeichnung;OBIS;OBIS Kurzbeschreibung;Wert;Einheit", FROM_TO + ";{id};;;{u};kWh"),
    Form("Energienetze Steiermark", "sep=;\nAnlagennummer;Zaehlpunkt;Tarif;Leistungszeitraum Beginn;Leistungszeitraum Ende;Leistung;Einheit;Messwert: VAL...gemessen", "1;{id};;" + FROM_TO + ";{u};KW;VAL", factor=4),
    Form("Stromnetz Graz", "Lieferrichtung: Bezug\nAblesezeitpunkt;Verbrauch Gesamt - 1.8.0;Zaehlerstand Hochtarif - 1.8.1;Verbrauch Hochtarif - 1.8.1;Zaehlerstand Niedertarif - 1.8.2;Verbrauch Niedertarif - 1.8.2", "{e:ISO};{u};;{d};;{t}"),
    Form("Salzburg Netz", '"Datum und Uhrzeit";"Lastgänge (306,499 kWh)";"Status"', '"{s:%Y-%m-%d %H:%M:%S}";{u};"Wert ist gültig"'),
    Form("Stadtwerke Klagenfurt", "Typ;Anlage;Zählpunkt;OBIS-Code;DatumUhrzeit;Verbrauch;Einheit", "Strom;9;{id};Lastprofil Wirk Lieferung;{s:DE};{u};kWh"),
    Form("TINETZ and TIWAG", "{id};;\nWirkenergie;;\nkWh;;\nDATE_FROM;DATE_TO;VALUE", "{s:DE}:00;{last:DE}:59;{u}"),
    Form("IKB", "Datum,{id} ab 21.02.2024 00:30", "{e:DE},{u}"),
    Form("Vorarlberg Netz", "Vertragskonto;1\nZählpunkt;{id}\nBeginn der Messreihe;Ende der Messreihe;Messwert in kWh", FROM_TO + ";{u}"),
    Form("Netze BW", "Datum;Uhrzeit;Verbrauch (kWh);Zaehlerstand Verbrauch (kWh);Status", "{e:%d.%m.%Y;%H:%M};{u};2500,5;W", "Europe/Berlin"),
    Form("Ameren", "Start Interval Date/Time,Meter Id,Usage,Units,Interval,Usage,Units,Interval", "{s:%m/%d/%Y %H:%M},{id},-,-,-,{u},kwh,15min", "America/Chicago", needs_zone=True),
    Form("Home Assistant", "entity_id,type,unit,{moments}", "sensor.a,grid_consumption,kWh,{u}\nsensor.b,grid_return,kWh,{g}\nsensor.c,solar_production,kWh,{d}", "UTC", 60),
    Form("Shelly EM", "Date/time UTC,Active energy Wh (A),Returned energy Wh (A)", "{s:%Y-%m-%d %H:%M},{u},{g}", "UTC", 10, 1e3),
    Form("Ausgrid", "Customer,Generator Capacity,Consumption Category,date,{ends}", "{id},5,GC,{s:%d/%m/%Y},{d}\n{id},5,CL,{s:%d/%m/%Y},{t}\n{id},5,GG,{s:%d/%m/%Y},{g}", "Australia/Sydney", 30),
    Form("Ausgrid, hourly", "ts_local,customer,load_gc_kwh,pv_gg_kwh,pv_ok", "{s:%Y-%m-%d %H:%M},{id},{u},{g},1", "Australia/Sydney", 60),
    Form("Smart-Grid Smart-City", "interval_end_aest,{id}", "{e:%Y-%m-%d %H:%M},{u}", "+10:00", 30),
    Form("New South Wales", "ts_local_edt,home_id,kind,load_kwh,pv_kwh", "{s:%Y-%m-%d %H:%M},{id},prosumer,{u},{g}", "+11:00", 60),
    Form("Fontana", "ts_local_pdt,home_id,load_kwh,pv_w_per_kw,pv_ok,pv_kwh_at_nominal", "{s:%Y-%m-%d %H:%M},{id},{u},9,1,{g}", "-07:00", 60),
    Form("Elhub", "Fra;Til;Målenavn;Volum;Enhet;Kvalitet", "{s:ISO};{e:ISO};KWH 60 Forbruk;{u};kWh;Målt\n{s:ISO};{e:ISO};KWH 60 Produksjon;{g};kWh;Målt", "Europe/Oslo", 60),
    Form("Elhub, a column for each direction", "Fra;Til;KWH 60 Forbruk;KWH 60 Produksjon;Kvalitet", FROM_TO + ";{u};{g};Målt", "Europe/Oslo", 60),
    Form("Southern California Edison", "Date,Energy Consumption time Period Start,Energy Consumption time Period End,Delivered,Received", "{s:%m/%d/%Y},{s:%m/%d/%Y %I:%M%p},{e:%m/%d/%Y %I:%M%p},{u},{g}", "America/Los_Angeles"),
    Form("E-REDES", "CPE;{id}\nData;Hora;Consumo medido na IC, Ativa (kW);Injeção na rede medida na IC, Ativa (kW);Consumo registado (kW);Injeção registada (kW)", "{e:%Y/%m/%d;%H:%M};{d};{t};{u};{g}", "Europe/Lisbon", factor=4),
    Form("AGL", "NMI,RegisterCode,RateTypeDescription,StartDate,EndDate,ProfileReadValue,RegisterReadValue,QualityFlag", "{id},7#E1,Generalusage," + AGL + ",{d},0,A\n{id},7#E2,Controlledload," + AGL + ",{t},0,A\n{id},7#B1,Solar," + AGL + ",{g},0,A", "Australia/Brisbane", 30, needs_zone=True),
    Form("Tauron", "Data;Strefa;Wartość kWh;Rodzaj", "{e:%Y-%m-%d %H:%M};T1;{u};pobór\n{e:%Y-%m-%d %H:%M};T1;{g};oddanie\n{e:%Y-%m-%d %H:%M};T1;{d};pobrana po zbilansowaniu", "Europe/Warsaw", 60),
    Form("Fingrid Datahub", "Mittauspisteen tunnus;Tuotteen tyyppi;Yksikkötyyppi;Lukeman tyyppi;Alkuaika;Määrä;Laatu", "{id};8716867000030;kWh;BN01;{s:ISO};{u};OK\n{id};8716867000030;kWh;BN02;{s:ISO};{t};OK", "Europe/Helsinki"),
    Form("Enedis R63", "Identifiant PRM;Date de début;Grandeur physique;Grandeur métier;Unité;Horodate;Valeur;Nature;Indice de vraisemblance", R63 + "PA;CONS;W;{e:%Y-%m-%d %H:%M};{u};B;0\n" + R63 + "PA;PROD;W;{e:%Y-%m-%d %H:%M};{g};B;0\n" + R63 + "PRI;CONS;VAr;{e:%Y-%m-%d %H:%M};{d};B;0", "Europe/Paris", 30, 2e3),
    Form("Octopus, with a car", "Home Consumption (kWh), Home Unit Rate (p), EV Consumption (kWh), EV Unit Rate (p), Start, End", "{d}, 28.5, {t}, 7.0, {s:ISO}, {e:ISO}", "Europe/London", 30),
]  # fmt: skip


class Home(NamedTuple):
    home_id: str
    start_s: int
    load_kwh: np.ndarray | None
    pv_kwh: np.ndarray | None


def community(form, chance):
    """Return one to three homes with two days of what this form can hold."""
    zone, day = time_zone(form.zone), DAYS[chance.choice([0, 2] if form.steady_clock else 4)]
    start_s, end_s = day_start_s(day, zone), day_start_s(day + timedelta(days=2), zone)
    count = (end_s - start_s) // (60 * form.minutes)
    has = [any(f"{{{name}}}" in form.rows for name in names) for names in ("uUt", "gG")]
    return [
        Home(
            f"AT0051{number:027d}",
            start_s,
            *(chance.integers(1, 400, count) / 1e3 if each else None for each in has),
        )
        for number in range(1, chance.integers(2, 5))
    ]


def lines_of(form, home):
    """Return a home's lines before its rows, and its rows."""
    zone, step = time_zone(form.zone), timedelta(minutes=form.minutes)
    use, sun = (
        (home.pv_kwh if home.load_kwh is None else home.load_kwh),
        (home.load_kwh if home.pv_kwh is None else home.pv_kwh),
    )
    sign = ";" if ";" in form.head else ","

    def number(kwh):
        return f"{kwh * form.factor:.4f}".replace(".", "," if sign == ";" else ".")

    fields, numbers = [], {}
    for at in range(use.size + ("{U}" in form.rows)):
        utc = datetime.fromtimestamp(home.start_s, UTC) + at * step
        start, used, made = utc.astimezone(zone), use[at % use.size], sun[at % use.size]
        is_day = 7 <= start.hour < 22
        numbers[start.date()] = numbers.get(start.date(), 0) + 1
        energy = {
            "u": used,
            "g": made,
            "d": used * is_day,
            "t": used * (not is_day),
            "U": 900 + use[:at].sum(),
            "G": 50 + sun[:at].sum(),
        }
        fields.append(
            {
                "id": home.home_id,
                "s": start,
                "e": (utc + step).astimezone(zone),
                "utc": utc + step,
                "last": start + step - timedelta(seconds=1),
                "n": numbers[start.date()],
                "tariff": "Dag" if is_day else "Nacht",
            }
            | {name: number(kwh) for name, kwh in energy.items()}
            | {"kw": number(energy.get("u", 0.0) * 60 / form.minutes)}
        )
    day = fields[: 1440 // form.minutes]
    head = form.head.format(
        id=home.home_id,
        ranges=sign.join(f"{each['s']:%H:%M}-{each['e']:%H:%M}" for each in day),
        ends=sign.join(f"{each['e']:%H:%M}" for each in day),
        moments=sign.join(f"{each['s']:%Y-%m-%dT%H:%M}:00.000Z" for each in fields),
    )
    if form.head.endswith(("{ranges}", "{ends}", "{moments}")):
        groups = [fields] if form.head.endswith("{moments}") else [day, fields[len(day) :]]
        fields = [
            group[0] | {name: sign.join(each[name] for each in group) for name in "ugdt"} for group in groups
        ]
    rows = form.rows.replace(":ISO}", f":{ISO}}}").replace(":DE}", f":{DE}}}")
    return head.splitlines(), [line for each in fields for line in rows.format(**each).splitlines()]


def tables_of(form, homes):
    return {home.home_id: lines_of(form, home) for home in homes}


def write_community(folder, form, tables_by_home, damage=lambda head, rows: head + rows):
    """Return one file if the rows name their homes, else a zip file with one for each home."""
    tables = list(tables_by_home.values())
    if "{id}" in form.rows:
        file = folder / "homes.csv"
        file.write_text("\n".join(damage(tables[0][0], [row for _, rows in tables for row in rows])), "utf-8")
        return file
    with zipfile.ZipFile(folder / "homes.zip", "w") as archive:
        for place, (home_id, (head, rows)) in enumerate(tables_by_home.items()):
            archive.writestr(f"{home_id}.csv", "\r\n".join(head + rows if place else damage(head, rows)))
    return folder / "homes.zip"
