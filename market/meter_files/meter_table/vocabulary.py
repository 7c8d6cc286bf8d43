"""The vocabulary of column names, row kinds and titles, in several languages.

Every word of a name is either known or kept as unknown, so that nothing in it is passed over.
OBIS codes: IEC 62056-6-1; their suffixes such as G.01 are those of Austria's energy communities.
BN01 to BN03 are the reading types of Finland's Datahub.
"""

import re
import unicodedata
from dataclasses import dataclass, field
from functools import lru_cache

from market.meter_files.columns import Channel, FlowDirection, Unit
from wattloom.messages import Message, Text


@dataclass(frozen=True, slots=True, kw_only=True)
class Name:
    """The meaning of a column name, row kind or title.

    Attributes
    ----------
    directions : use, generation, both or none
    grid : whether it is what passes the grid connection, and not what happens behind it
    at_meter : whether a layout or an answer says so; unlike `grid`, it never makes other series redundant
    register : the tariff or phase, as pairs of family and member; empty for the whole
    total, rest, net : whether it is called a total, what a community left over, or use less generation
    netted : whether the other direction of the same interval has been subtracted from it
    device : whether it is of one appliance
    energy : whether it has a word such as `value`
    other : why it is no electric energy of the home; empty if it may be
    assumed : whether the direction is only the layout's default
    inferred : whether the direction is only the one that the other columns lack; the values must prove it
    answered : whether the user has given the direction
    """

    directions: frozenset[Channel] = frozenset()
    grid: bool = False
    at_meter: bool = False
    register: frozenset[tuple[str, str]] = frozenset()
    total: bool = False
    rest: bool = False
    net: bool = False
    netted: bool = False
    device: bool = False
    counter: bool = False
    energy: bool = False
    assumed: bool = False
    inferred: bool = False
    answered: bool = False
    unit: Unit | None = None
    other: Text = field(default="", hash=False)
    meter_id: str = ""
    unknown: frozenset[str] = frozenset()

    @property
    def channel(self) -> Channel | None:
        """The direction, if it names exactly one."""
        return next(iter(self.directions)) if len(self.directions) == 1 else None

    def __or__(self, more: "Name") -> "Name":
        """Merge two meanings; this one's unit and meter ID take precedence."""
        joined = {}
        for name in self.__slots__:
            mine = getattr(self, name)
            theirs = getattr(more, name)
            joined[name] = mine | theirs if isinstance(mine, frozenset) else mine or theirs
        return Name(**joined)


USE = frozenset({Channel.LOAD})
GENERATION = frozenset({Channel.PV})
DIRECTION_WORDS = {
    FlowDirection.USE: Message("use"),
    FlowDirection.GENERATION: Message("generation"),
    FlowDirection.NET: Message("net energy"),
}
NOT_ELECTRICITY = Message("not electricity")
NO_ENERGY = Message("another quantity than energy")
SHARE = Name(other=Message("a share of the energy, which the total includes"))
REACTIVE = Name(other=Message("reactive or apparent, not active energy"))


def _register(member: str, family: str = "tariff") -> Name:
    return Name(register=frozenset({(family, member)}))


WORDS = (
    (Name(other=NOT_ELECTRICITY), r"\b(gas|gaz|erdgas|water|wasser|m3|therms?|ccf|fernwae?rme)\b"),
    (REACTIVE, r"\b[km]?va(rh?|h)\b|rea[ck]tiv\w*|blind\w*|apparent|schein\w*|induc\w*|capaciti\w*|bierna"),
    (
        Name(other=Message("money")),
        r"\b(cost\w*|prices?|prijs|prix|precio|importe|charges|(standing|daily) charge|tax|btw|vat|euro?|usd"
        r"|gbp|aud|chf|cents?|ct|credit|revenue|bedrag|montant)\b|kosten|preis|betrag|erloe?s\b|vergue?tung"
        r"|\b(unit rates?(?! \d)|pence|rate p)\b",
    ),
    (
        Name(other=NO_ENERGY),
        r"\b(volts?|voltage|spannung|amps?|ampere|hz|frequen\w*|co2|carbon|kgco2|percent|pct|ratio|soc|pu"
        r"|fa[ck]tor|cos ?phi|humidity|postcode|plz|zip|max(imum)?|min(imum)?|per kw|duration|dauer)\b"
        r"|temperatu\w*",
    ),
    (
        Name(other=Message("not measured then")),
        r"forecast\w*|prognose|predict\w*|vorjahr\w*|(previous|last) year",
    ),
    (
        SHARE,
        r"eigendeckung|eigenverbrauch|direktverbrauch|\bdeckung|anteil|gemeinschaftsnutzung|autoconsum\w*"
        r"|self (consum|use)\w*|zelfverbruik|\b(covered|offered|shared?)\b",
    ),
    (Name(rest=True), r"\brest(?=\b|[nuvb]|ein)|gemeinschafts(?=u)|\b(residual|remaining|bn03)\b"),
    (Name(netted=True), r"\b(netted|saldiert|medid[oa] na ic|po zbilansowaniu|bn02)\b"),
    (
        Name(device=True),
        r"heat ?pump|wae?rmepumpe|warmtepomp|wallbox|batter\w*|speicher|boiler"
        r"|\b(ev|car|charger|hvac|diverter)\b",
    ),
    (Name(net=True), r"\b(net|netto|saldo|balance|minus)\b"),
    (
        Name(directions=GENERATION, grid=True),
        r"teruglever\w*|teruggeleverd|invoeding|einspeis(ung)?|eingespeist|rue?cklieferung|netzlieferung"
        r"|export|inject(ion)?|injecao|feed ?in|fed in|return|surplus|ue?berschuss|excedent|vertid|immess"
        r"|immission|to (the )?grid|\bsold\b|\ba minus\b|\boddan(ie|a)\b",
    ),
    (
        Name(directions=USE, grid=True),
        r"bezug|bezogen|import(?!e\b)|afname|offtake|soutir(age)?|prelev(ement)?|preliev|entnahme|\blevering"
        r"|from (the )?grid|purchased|\ba plus\b|\bpob(or|rana)\b",
    ),
    (
        Name(directions=GENERATION),
        r"\b(pv|solar|gg|yield)\b|photovolta\w*|genera(tion|ted|cion|da)|erzeug(ung)?|(?<!v)ertrag|opwek\w*"
        r"|produ(ction|ced|ktion|ksjon|ctie|zione|ccion|cao)",
    ),
    (
        Name(directions=USE),
        r"\b(load|used?|demand|gc)\b(?! profile)|consum(ption|ed|o|ida)|consomm(ation|ee)|verbrauch|verbruik"
        r"|forbrug|forbruk(ning)?|kulutus",
    ),
    (
        _register("night"),
        r"\b(off ?peak|nt|night|nacht|nuit|dal|laag|low|hc|heures creuses|valle)\b|niedertarif|laagtarief",
    ),
    (
        _register("day"),
        r"\b((on )?peak|ht|day|dag|tag|jour|piek|normaa?l|hoog|high|hp|heures pleines|punta)\b|hochtarif"
        r"|hoogtarief",
    ),
    (_register("shoulder"), r"\b(shoulder|mid ?peak|llano)\b"),
    (_register("flat"), r"einheitstarif"),
    (_register("controlled"), r"\bcontrolled\b"),
    (_register(""), r"\b(t|tariff?|tarief|rate) ?[1-9]\b"),
    (_register("", "phase"), r"\b(l|phase ?)[123]\b"),
    (Name(total=True), r"gesamt|\b(total|totaal|totale|summe|sum)\b"),
    (
        Name(counter=True),
        r"zae?hlerstand|meterstand|\b(stand|counter|index|running|increasing)\b|cumulat\w*|kumul\w*",
    ),
    (
        Name(energy=True),
        r"energ(y|ie|ia)|wert\b|menge|leistung|lastgae?ng|lastprofil|vorschub|load profile|electric(ity|ite)?"
        r"|strom|elektriciteit|stroom"
        r"|\b(values?|volume|valeur|valor|wartosc|waarde|amount|quantity|power|usage|readings?)\b",
    ),
    (
        Name(),
        r"wirk|mess(ung)?|gemessen|netz|tarif|tarief|zae?hler|\b(in|at|of|the|per|de|du|der|des|van|lt|and"
        r"|und|gross|activ[ea]?|ativa|attiva|actief|intervall?|grid|meter(ed)?|measured|read|real"
        r"|registad[oa]|na rede|bn01"
        r"|actual|mean|average|avg|general|unit|einheit|hourly|home|house|household|haus|haushalt|anlage)\b",
    ),
)
"""Patterns for folded text, and their meanings; of two matches at one position, the first listed wins."""

KNOWN = re.compile("|".join(f"(?P<w{place}>{pattern})" for place, (_, pattern) in enumerate(WORDS)))
ENDING = 3
"""Maximum number of extra letters attached to a known word, as in `export-ed`."""
UNIT = re.compile(r"(?<![a-z])[km]?wh?(?![a-z])")
SPELLED = re.compile(r"\b(?:(k)(?:ilo)? ?|(m)(?:ega)? ?)?w(?:atts?)?(?: ?(h)(?:ours?|rs?)?| ?(s)tunden?)?\b")
"""Matches a unit that is spelled out or contains spaces, such as `K Wh` or `kilowatt hours`."""
OBIS = re.compile(
    r"(?<![\d.])(?:(?P<medium>\d)-\d+:)?(?P<quantity>\d{1,2})\.(?P<kind>8|9|29|[4-7])\.(?P<tariff>\d)(?![\d.])"
    r"(?:\*\d+)?(?: ?(?P<suffix>[GP]\.0\d\w?))?"
)
METER_ID = re.compile(
    r"(?<![A-Za-z0-9.,])(?!(?:19|20)\d{6}\b)(?=[A-Z0-9]{7})[A-Z]{0,4}\d{4}[A-Z0-9]*(?![a-z0-9])"
)
DATES = re.compile(r"\d{1,4}[./-]\d\d?[./-]\d{2,4}|\d\d?:\d\d(:\d\d)?|\b\d+ ?min\w*|(?<=^KWH )(15|60)\b")
SIGNS = {"A+": " a plus ", "A-": " a minus ", "€": " eur ", "$": " usd ", "£": " gbp ", "%": " percent "}


def fold(text: str) -> str:
    """Return a text in lower case, without accents or punctuation, and with camelCase split into words."""
    apart = re.sub(r"(?<=[a-z]{2})(?=[A-Z])", " ", text)  # two letters, so that kWh is not split
    letters = "".join(
        sign for sign in unicodedata.normalize("NFKD", apart) if not unicodedata.combining(sign)
    )
    return " ".join(re.findall(r"[^\W_]+", letters.casefold()))


@lru_cache(maxsize=65_536)  # the names of the widest table, each of which is asked for several times
def read_name(text: str) -> Name:
    """Interpret a text such as `Bezug HT (kWh)` or `1-1:2.8.0`."""
    name = Name(meter_id=max(METER_ID.findall(text), key=len, default=""))
    for code in OBIS.finditer(text):
        name |= _obis(code)
    rest = METER_ID.sub(" ", DATES.sub(" ", OBIS.sub(" ", text)))
    rest = re.sub(r"\bA[+-](?!\w)|[€$£%]", lambda sign: SIGNS[sign[0]], rest)
    words = SPELLED.sub(_short_unit, fold(rest))
    if not words and rest == text and text:
        return Name(unknown=frozenset({text}))
    if len(units := set(UNIT.findall(words))) == 1:
        name |= Name(unit=next((unit for unit in Unit if unit.lower() in units), None))
    name |= Name(energy=bool(units))
    for word in KNOWN.finditer(words):
        name |= _meant(word)
    left = UNIT.sub("_", KNOWN.sub(lambda word: re.sub(r"\S+", "_", word[0]), words))
    unknown = {
        word
        for word, remainder in zip(words.split(), left.split(), strict=True)
        if "_" not in remainder or len(remainder.replace("_", "")) > ENDING
    }
    name |= Name(unknown=frozenset(unknown))
    if not name.directions and re.search(r"\busage\b", words):  # beside `export` it only means energy
        name |= Name(directions=USE)
    if re.search(r"\b(meter )?readings?\b(?! value)|\bregister$", words):
        name |= Name(counter=True)
    return name


def _short_unit(unit: re.Match[str]) -> str:
    return f"{unit[1] or unit[2] or ''}w{'h' if unit[3] or unit[4] else ''}"


def _meant(word: re.Match[str]) -> Name:
    name = WORDS[int((word.lastgroup or "w0")[1:])][0]
    numbered = next((family for family, member in name.register if not member), None)
    return name if numbered is None else _register(word[0][-1], numbered)


def _obis(code: re.Match[str]) -> Name:
    quantity = int(code["quantity"])
    suffix = code["suffix"] or "G.01"
    if code["medium"] not in (None, "1"):
        return Name(other=NOT_ELECTRICITY)
    if 3 <= quantity <= 10:
        return REACTIVE
    if quantity > 2 or code["kind"] == "6":
        return Name(unknown=frozenset({code[0]}))
    if suffix not in ("G.01", "P.01"):
        return SHARE
    whole = Name(directions=USE if quantity == 1 else GENERATION, grid=True, rest=suffix == "P.01")
    return whole | (Name(total=True) if code["tariff"] == "0" else _register(code["tariff"]))


HOMES = (
    r"(home|house|household|haushalt|customer|kunde|participant|teilnehmer)( id)?",
    r"mprn|mpan|nmi|cups|cpe|pod|(accesspoint )?ean( ?code)?|esiid|(identifiant )?prm",
    r"(metering ?point|zae?hlpunkt|messlokation|marktlokation|service point|usage point).*",
    r"anlage.*",
    r"(meter|zae?hler) ?(id|serial number|number|nummer|nr)?",
)
"""Names of a column or title that identifies the home, the most reliable first."""
UNITS = re.compile(r"units?|uom|unit of measure\w*|\w*einheit|eenheid|unite|unidad|unidade|unita")
KINDS = re.compile(
    r"(read |energy |flow )?(type|direction)|typ|kind|register|registre|obis.*|kennzahl"
    r"|\w*richtung|richting|sens|channel|kanal|commodity|medium|sparte|grandeur metier"
    r"|(consumption )?category"
)
TARIFFS = re.compile(r"tariff?|tarief|tarifzone|rate|tou")
QUALITY = re.compile(r"quality|qualitae?t|qualite|status|statut|\bestado\b|metodo ?(de )?obtencion|^mm$")
SUBSTITUTE = re.compile(r"ersatzwert.*")
PERSONAL = re.compile(r"name|naam|\bnom\b|addres|adres|comment|notes?\b")
"""Free text, in which a word such as `Solar` says nothing about the values."""


def home_rank(text: str) -> int | None:
    """Return how reliably a column name identifies the home, 0 being best; None if it does not."""
    words = fold(text)
    return next((rank for rank, pattern in enumerate(HOMES) if re.fullmatch(pattern, words)), None)
