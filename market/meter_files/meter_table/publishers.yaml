# Layouts that Wattloom knows; docs/reference/files/meter-files.md explains the fields.
# Of several that fit, the one that names most columns and titles counts, and of these the first.
# Sources: the publishers' own downloads, as documented or read by public parsers in 2026; the data sets' notes.

# Belgium and the Netherlands
- name: Fluvius, gas
  header: [EAN*, Register, Volume, "*calori*"]
  dates: day-first
  rows: {"*": "ignore, gas"}
- name: Fluvius
  header: [EAN*, Register, Volume]
  time_zone: Europe/Brussels
  dates: day-first
  columns: {Omschrijving: "ignore, free text", Description: "ignore, free text"}
- name: Fluvius, in French
  header: [Code EAN, Registre, Volume]
  time_zone: Europe/Brussels
  dates: day-first
  columns: {Code EAN: home, Description: "ignore, free text"}
- name: Engie Netherlands
  header: [Datum, EAN, Verbruik, Type, Piek]
  time_zone: Europe/Amsterdam
  label: start
  unit: kWh
- name: DSMR-reader
  header: [Hour Start, Electricity 1 (*, Electricity 2 Returned*]
  time_zone: Europe/Amsterdam
  unit: kWh
  columns: {Electricity * Returned*: generation, Electricity 1*: use, Electricity 2*: use}
- name: HomeWizard
  header: [time, Import T1 kWh, Import T2 kWh, Export T1 kWh, Export T2 kWh]
  columns: {Import T*: "use, counter", Export T*: "generation, counter"}
- name: SlimmeMeterPortal
  header: [datum_tijd, levering_normaal, levering_laag]
  time_zone: Europe/Amsterdam
  label: end
  unit: kWh
  dates: day-first

# France, Italy, Spain and Portugal
- name: Enedis
  header: [Horodate, Valeur]
  time_zone: Europe/Paris
  label: end
- name: Enedis R63
  header: [Identifiant PRM, Grandeur physique, Grandeur métier, Horodate, Valeur]
  time_zone: Europe/Paris
  label: end
  columns:
    Horodate: time
    Grandeur physique: kind
    Nature: quality
    Indice de vraisemblance: ignore, a code
    Etat complémentaire: ignore, a code
  rows:
    CONS: use
    PROD: generation, register
    "PRI, *": ignore, reactive power
    "PRC, *": ignore, reactive power
    "U, *": ignore, voltage
  quality: {B: measured}
- name: Datadis and Spanish distributors
  header: [CUPS, Fecha, Hora]
  time_zone: Europe/Madrid
  label: end
  dates: day-first
  columns:
    AE_kWh: use
    AS_kWh: generation, register
    AE_AUTOCONS_kWh: ignore, used behind the meter
    REAL/ESTIMADO: quality
  quality: {R: measured, E: estimated}
- name: e-distribuzione
  header: [Giorno, "00:00-00:15"]
  time_zone: Europe/Rome
  unit: kWh
  dates: day-first
  usual_direction: use
- name: E-REDES
  header: [Data, Hora, Consumo registado*]
  time_zone: Europe/Lisbon
  label: end

# Ireland and the United Kingdom
- name: ESB Networks
  header: [MPRN, Read Date and End Time]
  time_zone: Europe/Dublin
  dates: day-first
- name: Octopus
  header: [Consumption (kwh), Start, End]
  time_zone: Europe/London
- name: Octopus, with a car
  header: [Home Consumption (kWh), EV Consumption (kWh), Start, End]
  time_zone: Europe/London
  columns: {Home Consumption (kWh): use, EV Consumption (kWh): use}
- name: n3rgy
  header: [timestamp (UTC), energyConsumption (kWh)]
  time_zone: Europe/London
  label: end

# Austria and Germany
- name: Austrian energy community report
  header: [Metercode]
  titles: [MeteringpointID]
  time_zone: Europe/Vienna
  label: start
  unit: kWh
  columns:
    Gesamtverbrauch*: use
    Gesamte gemeinschaftliche Erzeugung*: generation
    "*Teilnahmefaktor*": ignore, a share of the energy, which the total includes
    "*Überschuss*": ignore, a share of the energy, which the total includes
- name: Austrian energy community sheet
  header: [MeteringpointID]
  titles: [Energy direction]
  time_zone: Europe/Vienna
  label: start
  unit: kWh
  home_columns: true
- name: Wiener Netze
  header: [Datum, Zeit von, Zeit bis, "*kWh"]
  time_zone: Europe/Vienna
- name: Wiener Netze, E-Control form
  header: [Ende Ablesezeitraum, Messintervall]
  time_zone: Europe/Vienna
- name: Linz Netz
  header: [Datum von, Datum bis, Energiemenge in kWh]
  time_zone: Europe/Vienna
  usual_direction: use
- name: Linz Netz, consumption
  header: [Datum von, Datum bis, Verbrauch in kWh]
  time_zone: Europe/Vienna
- name: Netz Niederösterreich
  header: [Messzeitpunkt, "*kWh"]
  time_zone: Europe/Vienna
  label: end
  columns: {Gemessene Menge (kWh): generation}
- name: Netz Oberösterreich
  header: [Datum, kWh, kW, Status]
  time_zone: Europe/Vienna
  label: start
  usual_direction: use
- name: Netz Burgenland
  header: [Startdatum, Startuhrzeit, Enddatum, Enduhrzeit, "* (in kWh)"]
  time_zone: Europe/Vienna
  columns: {Zählerstand um 24 Uhr*: "ignore, a counter beside the energy of each interval"}
- name: Kärnten Netz
  header: [Datum, Zeit, kWh, Status]
  titles: [ZP-Nummer]
  time_zone: Europe/Vienna
  label: start
- name: Kärnten Netz, with OBIS codes
  header: [Startdatum, Enddatum, Zählpunktbezeichnung, OBIS, OBIS Kurzbeschreibung, Wert, Einheit]
  time_zone: Europe/Vienna
  usual_direction: use
  columns: {OBIS Kurzbeschreibung: "ignore, repeats the code", Qualität Beschreibung: "ignore, repeats the code"}
- name: Energienetze Steiermark
  header: [Anlagennummer, Tarif, "*zeitraum Beginn", "*zeitraum Ende", Einheit, "Messwert: VAL*"]
  time_zone: Europe/Vienna
  usual_direction: use
  columns: {"Messwert: VAL*": quality}
- name: Stromnetz Graz
  header: [Ablesezeitpunkt, Zaehlerstand Hochtarif*, Zaehlerstand Niedertarif*]
  time_zone: Europe/Vienna
  label: end
  unit: kWh
- name: Salzburg Netz
  header: [Datum und Uhrzeit, "*kWh", Status]
  time_zone: Europe/Vienna
  label: start
  usual_direction: use
- name: Stadtwerke Klagenfurt
  header: [Typ, Anlage, Zählpunkt, OBIS-Code, DatumUhrzeit, Verbrauch, Einheit]
  time_zone: Europe/Vienna
  label: start
  rows: {Lastprofil Wirk Lieferung: use}
- name: TINETZ and TIWAG
  header: [DATE_FROM, DATE_TO, VALUE]
  titles: ["*Wirkenergie*"]
  time_zone: Europe/Vienna
  usual_direction: use
- name: IKB
  header: [Datum, AT0051* ab *]
  time_zone: Europe/Vienna
  label: end
  unit: kWh
  usual_direction: use
- name: Vorarlberg Netz
  header: [Beginn der Messreihe, Ende der Messreihe, Messwert in kWh]
  time_zone: Europe/Vienna
  usual_direction: use
- name: Netze BW
  header: [Datum, Uhrzeit, Zaehlerstand Verbrauch (kWh)]
  time_zone: Europe/Berlin
  label: end

# Norway
- name: Elhub
  header: [Fra, Til, Målena*n, Volum]
  time_zone: Europe/Oslo
  dates: day-first
  columns:
    Fra: start
    Til: end
    Målena*n: kind
    Volum: energy
    Enhet: unit
    Eining: unit
    Kvalitet: quality
    Registreringstidspunkt: ignore, when the value was stored
  quality: &elhub_quality
    Målt: measured
    Beregnet: provisional
    Berekna: provisional
    Estimert: estimated
    Midlertidig: estimated
    Mellombels: estimated
    Mangler: missing
    Manglar: missing
- name: Elhub, a column for each direction
  header: [Fra, Til, KWH *]
  time_zone: Europe/Oslo
  dates: day-first
  unit: kWh
  columns: {Fra: start, Til: end, Kvalitet: quality}
  quality: *elhub_quality

# Finland and Poland
- name: Fingrid Datahub
  header: [Mittauspisteen tunnus, Alkuaika, Määrä]
  time_zone: Europe/Helsinki
  usual_direction: use
  columns:
    Mittauspisteen tunnus: home
    Tuotteen tyyppi: ignore, a product code
    Resoluutio: ignore, the length of each interval
    Yksikkötyyppi: unit
    Lukeman tyyppi: kind
    Alkuaika: start
    Määrä: energy
    Laatu: quality
- name: Tauron
  header: [Data, Wartość*, Rodzaj]
  time_zone: Europe/Warsaw
  label: end
  columns: {Rodzaj: kind, Strefa: "ignore, the tariff's time of day"}
  quality: {licznik: measured}

# Australia
- name: AGL
  header: [NMI, RegisterCode, StartDate, EndDate, ProfileReadValue]
  unit: kWh
  dates: day-first
  columns:
    AccountNumber: ignore, an identifier
    DeviceNumber: ignore, an identifier
    RegisterCode: kind
    RateTypeDescription: kind
    RegisterReadValue: ignore, a counter beside the energy of each interval
  rows: {"*E1": use, "*E2": use, "*E3": use, "*B1": "generation, register", "*B2": "generation, register"}
  quality: {N: missing}

# United States
- name: Southern California Edison
  header: [Energy Consumption time Period Start, Delivered]
  time_zone: America/Los_Angeles
  unit: kWh
  dates: month-first
  columns: {Delivered: use, Received: "generation, register"}
- name: Ameren
  header: [Start Interval Date/Time, Meter Id, Usage, Units, Interval]
  dates: month-first
  columns:
    Usage (number 3): ignore, hourly sums of the quarter hours
    Units (number 4): ignore, the unit of the hourly sums
    Interval: ignore, the length of each interval

# Devices and programs
- name: Home Assistant
  header: [entity_id, type, unit]
  label: start
  columns: {entity_id: kind}
  rows:
    grid_consumption: use
    grid_return: generation
    "*cost*": ignore, money
    "*compensation*": ignore, money
    solar_production: ignore, behind the meter
    battery_*: ignore, behind the meter
    device_*: ignore, behind the meter
    calculated_*: ignore, calculated from other rows
    gas_*: ignore, not electricity
    water*: ignore, not electricity
- name: Shelly EM
  header: [Date/time UTC, Active energy Wh*, Returned energy Wh*]
  label: start
  columns: {Active energy Wh*: use, Returned energy Wh*: generation}

# Research data
- name: Ausgrid
  header: [Customer, Generator Capacity, Consumption Category, date]
  time_zone: Australia/Sydney
  unit: kWh
  dates: day-first
  home_prefix: AUS
  sums_repeated_hour: true
  rows: {GC: use, CL: use, GG: generation}
- name: Ausgrid, hourly
  header: [ts_local, customer, load_gc_kwh]
  time_zone: Australia/Sydney
  label: start
  home_prefix: AUS
  sums_repeated_hour: true
  columns: {pv_ok: "ignore, a flag"}
- name: Smart-Grid Smart-City
  header: [interval_end_aest]
  time_zone: "+10:00"
  label: end
  unit: kWh
  direction: use
  home_columns: true
  home_prefix: SGSC
- name: Sydney's weather
  header: [ts_aest, temp_sydney_airport_c]
  time_zone: "+10:00"
  label: start
  columns: {temp_sydney_airport_c: temperature, wind_pu_modelled: wind}
- name: New South Wales
  header: [ts_local_edt]
  time_zone: "+11:00"
  label: start
  columns: {kind: "ignore, says whether the home has a roof"}
- name: Fontana
  header: [ts_local_pdt, load_kwh]
  time_zone: "-07:00"
  label: start
  columns:
    pv_kwh_at_nominal: generation
    pv_nominal_kw_schema: rating
    pv_ok: quality, generation
  quality: {"0": missing, "1": measured}
- name: Fontana's weather
  header: [ts_local_pdt]
  time_zone: "-07:00"
  label: start
  columns: {temp_c_TMY3_LAX_not_actual: temperature, wind_pu_simbench_WP1_DE: wind}
