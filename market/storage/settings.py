"""`market.toml`: the settings of a utility's market."""

import re
import tomllib
from collections.abc import Iterator
from datetime import date, timedelta, tzinfo
from pathlib import Path
from string import Template
from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta

from identity.digests import CHAIN_ID
from market.agents.market_kind import MarketKind as MarketKind
from market.devices.settings import BrokerSettings, DevicesSettings
from market.local_time import SlotCalendar, UnknownTimeZone, time_zone
from market.meter_files.columns import Label, Unit
from market.meter_files.curves.recording import Answers
from market.meter_files.tables.moments import DateOrder
from market.smart_meter.server_addresses import Address, ServiceAddress
from market.storage.portal_settings import LegalSettings, SignOnSettings, StaffSettings
from market.storage.settings_migration import RETIRED
from market.storage.settings_template import SettingsTemplate
from market.tariffs.spot import is_loopback
from wattloom import ports
from wattloom.form import FieldError, Place, WrongField, as_text
from wattloom.logs import log
from wattloom.messages import Message, TranslatedError, join_messages, message_of, prefixed, system_reason
from wattloom.toml_form import locate, parse_form

ClockTime = Annotated[
    str, Meta(pattern=r"\A([01]\d|2[0-3]):[0-5]\d\Z", description="a time of day such as 06:30")
]
"""Time of day in the market's time zone, such as 06:30."""

Name = Annotated[
    str,
    Meta(
        pattern=r"\A[a-z0-9][a-z0-9-]{0,31}\Z",
        description="at most 32 of a-z, 0-9 and '-', such as my-town",
    ),
]


MAIL_ADDRESS: Final = (
    r"\A(?=.{3,254}\Z)(?a:[\w+'&-]+(\.[\w+'&-]+)*)@[\w\u0900-\u0eff-]+(\.[\w\u0900-\u0eff-]+)+\Z"
)
"""Matches a single plain e-mail address, which cannot inject a second recipient or a header.

Its domain may be in any script; the range adds the vowel signs of South and Southeast Asian scripts.
"""


MOST_ADMM_HOMES: Final = 2_000
"""Number of hosted homes with devices up to which `coordination = "auto"` iterates on the ledger.

Above it, a day that needs all 100 iterations nears the time limit of a session on a busy machine.
"""


class SettingsError(TranslatedError):
    """`market.toml` cannot be used; the message names file, line, field and remedy."""


class _Section(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A section of the file; unknown keys are refused."""


class LedgerSettings(_Section, frozen=True, kw_only=True):
    """The ledger that the market uses: its own, which runs inside the service, or that of a network.

    Fields
    ------
    address : The host and port on which the market's own ledger listens.
    gateways : The `host:port` of each gateway of a network, which are tried in this order. If this is set,
        the market runs no ledger of its own.
    gateway_ca : The PEM file with the TLS root certificate of those gateways.
    """

    address: str = "127.0.0.1:7460"
    gateways: tuple[str, ...] = ()
    gateway_ca: str = "tls-ca.pem"


class DatabaseSettings(_Section, frozen=True, kw_only=True):
    """The URLs of three separate databases. A database without a URL is an SQLite file in the market folder.

    Fields
    ------
    records : The database of homes, customers, readings and the journal, such as
        `postgresql://wattloom@localhost/records`. Choose it before you add homes.
    views : The database of the read model, which holds the ledger data that pages and commands show.
    accounts : The database of the portal's user accounts.
    """

    records: str = ""
    views: str = ""
    accounts: str = ""

    def __post_init__(self) -> None:
        named = list(filter(None, (self.records, self.views, self.accounts)))
        if len(set(named)) < len(named):
            raise WrongField((), "records, views and accounts each need a database of their own; name three")


class DaySettings(_Section, frozen=True, kw_only=True):
    """When the session, the bills and the invoices are due. Times are in the market's time zone.

    Fields
    ------
    session : The time at which the homes plan the next day together.
    bills : The time at which the service shares and bills the previous day.
    invoices_on : The day of the month on which the service writes the invoices for the previous month.
    bill_closed_days_from : Days that the ledger never opened are shared and invoiced from this day on. If it
        is not set, the market's first day is used.
    on_demand : Whether the market has no fixed schedule, and bills days only when somebody asks for it. This
        is not allowed with the official split.
    late_spot_prices_from : Real spot prices replace a substitute from this day on. An upgrade sets it, so
        that the invoices of an earlier release stay as they are. If it is not set, all days count.
    invoice_period : The invoice period of homes that have no period of their own.
    first_invoiced_month : Any day of the first month that gets invoices. If it is not set, each home is
        invoiced from the month of its first bill.
    """

    session: ClockTime = "12:00"
    bills: ClockTime = "08:00"
    invoices_on: Annotated[int, Meta(ge=2, le=28)] = 5
    bill_closed_days_from: date | None = None
    on_demand: bool = False
    late_spot_prices_from: date | None = None
    invoice_period: Literal["month", "quarter", "year"] = "month"
    first_invoiced_month: date | None = None


class AccountsSettings(_Section, frozen=True, kw_only=True):
    """How customers' accounts are settled and protected.

    Fields
    ------
    set_off : Whether a customer's credits pay the customer's other open invoices before money is paid out.
    approval_above : Payouts to an IBAN that add up to more than this amount wait for two people. Larger
        credits, write-offs and similar actions wait for a second person. It is in whole units of the
        currency. If it is not set, the amount is 500, and applies once there are two staff accounts.
    printed_reference : Whether new invoices ask customers to quote the printed invoice number in a transfer,
        and the texts of bank files are in the customer's language. Otherwise the reference is `invoice-17`.
    """

    set_off: bool = True
    approval_above: Annotated[int, Meta(ge=0, le=1_000_000)] | None = None
    printed_reference: bool = True


class TradingSettings(_Section, frozen=True, kw_only=True):
    """How homes plan and trade, and how their trades are settled.

    Fields
    ------
    kind : With `"sharing"`, neighbours share their surplus after delivery, and get a rebate. With
        `"peer-to-peer"`, homes pay their tariff for all that they do not trade. A change applies from the
        next day that is opened.
    coordination : How the homes find their joint plans for the next day. `"second-order"` computes them in
        the service, and `"admm"` iterates on the ledger. `"auto"`, which `market init` writes for a
        peer-to-peer market, takes ADMM unless there are too many homes with devices. With `"none"`,
        neighbours only share energy.
    stand_ins : Whether the homes of a peer-to-peer market cover each other's missed trades, and are
        compensated if their partners fail. It applies from the next day that is opened.
    battery_resale : Whether batteries may buy energy and sell it to neighbours. Otherwise they sell only
        energy from the home's own panels.
    may_raise_peak : Whether joint plans may have a higher peak than the same homes would have if each planned
        alone. This matters only on days without a grid limit.
    mask_in_circles : Whether agents at home mask their numbers in circles of about four, so that a faulty
        agent affects only its own circle.
    ask_live_balance : Whether a sharing community asks each family with a battery or a car once whether these
        may follow the live balance. Otherwise the family finds the offer among its devices.
    gate_closure_minutes : How many minutes before delivery an order book closes. A new market takes the
        members' minimum if that is longer.
    market : The utility in whose order books agents place orders for the homes that have opted in. If it is
        not set, a peer-to-peer market uses its own books, and otherwise agents place no orders.
    private_trades : Whether families can trade privately. The service then runs a hold node and a backbone
        server, unless the next two settings name others. `market init` turns it on for a peer-to-peer market.
    hold_node : The folder of a hold node that you run apart, to which homes declare their private trades.
    backbone : The `backbone.yaml` of servers that you run apart. This and `hold_node` together also turn
        private trades on.
    """

    kind: MarketKind = "sharing"
    coordination: Literal["second-order", "admm", "auto", "none"] = "second-order"
    stand_ins: bool = True
    battery_resale: bool = False
    may_raise_peak: bool = False
    mask_in_circles: bool = True
    ask_live_balance: bool = True
    gate_closure_minutes: Annotated[int, Meta(ge=1, le=60)] = 5
    market: str = ""
    private_trades: bool = False
    hold_node: str = ""
    backbone: str = ""


class MailSettings(_Section, frozen=True, kw_only=True):
    """The SMTP server for invitations, notices and invoices. Without this section, no e-mail is sent.

    Fields
    ------
    host : The server's host name.
    sender : The sender's address, such as `energy@example.org`.
    port : The server's port. Use 465 with `security = "tls"`.
    security : How the connection is encrypted. `"none"` is allowed only for a server on the same machine.
    user : The user name for signing in to the server. If it is not set, the market does not sign in.
    password_file : The file that contains the user's password. It must have mode 600.
    ca : The PEM file with the server's root certificate, if the system does not have it.
    invoices_from : Invoices and reminders that are written on or after this day are sent by e-mail. If it is
        not set, only the documents that a clerk names are sent. All others go by post.
    """

    host: str
    sender: Annotated[str, Meta(pattern=MAIL_ADDRESS, description="an address such as energy@example.org")]
    port: Annotated[int, Meta(ge=1, le=65_535)] = 587
    security: Literal["starttls", "tls", "none"] = "starttls"
    user: str = ""
    password_file: str = "keys/mail.password"  # noqa: S105 - a file's name
    ca: str = ""
    invoices_from: date | None = None

    def __post_init__(self) -> None:
        if self.security == "none" and self.host not in {"localhost", "127.0.0.1", "::1"}:
            raise WrongField("security", '"none" is for a server on this machine; write "starttls" or "tls"')


Port = Annotated[int, Meta(ge=1, le=65_535)]


class ServersSettings(_Section, frozen=True, kw_only=True):
    """Where homes, meters and other utilities reach the servers that run inside the service.

    Fields
    ------
    public_host : The DNS name or IPv4 address of this machine, which the service publishes on the ledger.
        The servers then listen on all interfaces. If it is not set, they are for this machine only.
    identity_port : The port of the identity service, unless `[meters]` has an `address`.
    backbone_port : The port of the backbone server.
    hold_node_port : The port of the hold node. Homes learn of a change only with the next term.
    """

    public_host: Annotated[
        str,
        Meta(
            pattern=r"\A([A-Za-z0-9]([A-Za-z0-9.-]{0,188}[A-Za-z0-9])?)?\Z",
            description="a DNS name or an IPv4 address, such as market.example.org",
        ),
    ] = ""
    identity_port: Port = 7470
    backbone_port: Port = 7480
    hold_node_port: Port = 7490

    def public(self, port: int) -> str:
        """Return the address at which others reach a server."""
        return f"{self.public_host or ports.LOOPBACK}:{port}"

    def listening(self, port: int) -> str:
        """Return the address on which a server listens."""
        is_local = not self.public_host or ports.is_loopback(self.public_host)
        return self.public(port) if is_local else f"0.0.0.0:{port}"


class MonitoringSettings(_Section, frozen=True, kw_only=True):
    """Settings for the health checks of `wattloom market status`.

    Fields
    ------
    identity_port : The `--metrics-port` of an identity service on this machine. If it is not set, that
        service is not checked.
    hold_node_port : The `--metrics-port` of a hold node on this machine. If it is not set, that node is not
        checked.
    block_age_s : How many seconds the ledger's time may lag. A longer lag counts as a stalled ledger or a
        wrong clock.
    """

    identity_port: Port | None = None
    hold_node_port: Port | None = None
    block_age_s: Annotated[int, Meta(ge=10, le=3_600)] = 30


class MetersSettings(_Section, frozen=True, kw_only=True):
    """The identity service for certified meters, which runs once the market trusts a manufacturer.

    Fields
    ------
    address : The host and port on which the service listens for meters. If it is not set, this is
        `127.0.0.1:7470`, or any free port in a simulation.
    peers : The identity services of the other utilities on the ledger, for whose meters yours may act as
        witnesses. Each has an `address`, and the PEM file of its TLS root as `ca`.
    """

    address: Address | None = None
    peers: tuple[ServiceAddress, ...] = ()


class ClusterSettings(_Section, frozen=True, kw_only=True):
    """A Dask cluster that computes plans and estimates. Without this section, the market's machine does.

    Fields
    ------
    scheduler : The scheduler's address, such as `tls://scheduler.example.org:8786`.
    ca : The PEM file with the root certificate of the cluster. Use that CA for nothing else.
    certificate : The PEM file with the service's certificate from that CA.
    key : The PEM file with the private key of that certificate.
    """

    scheduler: Annotated[
        str,
        Meta(
            pattern=r"\Atls://([\w.-]{1,253}|\[[0-9a-fA-F:]+\]):[0-9]{1,5}\Z",
            description="an address with TLS, such as tls://scheduler.example.org:8786",
        ),
    ]
    ca: str = "keys/cluster-ca.pem"
    certificate: str = "keys/cluster.pem"
    key: str = "keys/cluster.key"


class SolarForecastSettings(_Section, frozen=True, kw_only=True):
    """One solar forecast for the market's area, from Open-Meteo. Without this section, none is downloaded.

    Fields
    ------
    url : The forecast API, without parameters. `https://api.open-meteo.com/v1/forecast` is for non-commercial
        use only. Subscribers use `https://customer-api.open-meteo.com/v1/forecast`.
    latitude : The latitude of the community's centre, in degrees north.
    longitude : Its longitude, in degrees east.
    api_key_file : The file that contains a subscriber's API key.
    """

    url: Annotated[
        str,
        Meta(
            pattern=r"\A(?a:https?://([\w.-]{1,253}|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?/[\w./~-]{0,200})\Z",
            description="a URL without parameters, such as https://api.open-meteo.com/v1/forecast",
        ),
    ]
    latitude: Annotated[float, Meta(ge=-90, le=90)]
    longitude: Annotated[float, Meta(ge=-180, le=180)]
    api_key_file: str = ""

    def __post_init__(self) -> None:
        if self.api_key_file and self.url.startswith("http:") and not is_loopback(self.url):
            raise WrongField("url", "would send the API key unencrypted; write https://")


class ReadingsSettings(_Section, frozen=True, kw_only=True):
    """Defaults for ambiguous meter files, and how long to wait for readings before estimating them.

    Fields
    ------
    time_zone : The time zone of timestamps that have no offset from UTC.
    label : Whether a timestamp marks the start or the end of its interval, if the file does not say.
    unit : The unit of the values, if the file does not name one.
    dates : The order of day and month in dates such as 05/01/2026.
    estimate : Whether missing readings are estimated. Otherwise the home's bills and invoices wait for them.
    estimate_after_days : The number of days from the morning on which a reading is due until it is estimated.
    bill_provisional : Whether the official split is billed with provisional values. Otherwise invoices wait
        for final values.
    wait_for_final : Whether invoices that have provisional readings are held back. A community that bills
        on demand is created with `true`.
    communities : The IDs of the communities whose files count for the official split. An empty list means the
        ID in the first file. If it is left out, a new ID is refused only for a metering point's month that
        another community's files have brought.
    """

    time_zone: str | None = None
    label: Label | None = None
    unit: Unit | None = None
    dates: DateOrder | None = None
    estimate: bool = True
    estimate_after_days: Annotated[int, Meta(ge=1, le=40)] = 3
    bill_provisional: bool = False
    wait_for_final: bool = False
    communities: tuple[Annotated[str, Meta(min_length=1, max_length=100)], ...] | None = None

    @property
    def answers(self) -> Answers:
        """The defaults in the form that the reader of meter files takes."""
        return Answers(time_zone=self.time_zone, label=self.label, unit=self.unit, dates=self.dates)


class MarketSettings(_Section, frozen=True, kw_only=True):
    """All of `market.toml`. docs/reference/market/settings.md is generated from this module's docstrings.

    Fields
    ------
    organisation : The utility's name on the ledger, with at most 32 characters from `a-z`, `0-9` and `-`.
    chain_id : The name of the ledger.
    time_zone : The market's time zone, such as `Europe/Vienna`. Never change it after the first start.
    tariff : The tariff file, or the name of a published tariff.
    billing : Whether the market supplies its homes in full, or bills only the shared energy that the grid
        operator reports. Never change it once the market has billed.
    language : The language of new members' invoices, unless you enter another for a member. `market init`
        sets it only with `--country`.
    sharing : The file with the sharing key. If it is not set, the surplus is shared in proportion to use.
    slot_minutes : The length of a slot in minutes. Use the longest interval of your meters. The official
        split needs 15.
    credit : How much a home may owe on the ledger for each month of its invoice period, in whole units of the
        currency.
    co2_g_per_kwh : The emission factor of the grid's energy. If it is set, the portal shows each home how
        much CO₂ it has avoided.
    mqtt : The broker through which the service steers the devices of hosted homes.
    transformer : A meter at the community's transformer, which the live balance uses.
    """

    organisation: Name
    chain_id: str
    time_zone: Annotated[str, Meta(description="a time zone such as Europe/Vienna")]
    tariff: Annotated[str, Meta(description="a published tariff's name, or a file such as tariff.yaml")]
    billing: Literal["full-supply", "official-split"] = "full-supply"
    language: Literal["en", "de"] = "en"
    sharing: str = ""
    slot_minutes: Literal[15, 30, 60] = 15
    credit: Annotated[int, Meta(ge=1, le=100_000)] = 500
    co2_g_per_kwh: Annotated[int, Meta(ge=1, le=2_000)] | None = None
    ledger: LedgerSettings = LedgerSettings()
    databases: DatabaseSettings = DatabaseSettings()
    day: DaySettings = DaySettings()
    accounts: AccountsSettings = AccountsSettings()
    trading: TradingSettings = TradingSettings()
    readings: ReadingsSettings = ReadingsSettings()
    meters: MetersSettings = MetersSettings()
    servers: ServersSettings = ServersSettings()
    monitoring: MonitoringSettings = MonitoringSettings()
    staff: StaffSettings = StaffSettings()
    sign_on: SignOnSettings | None = None
    legal: LegalSettings = LegalSettings()
    mail: MailSettings | None = None
    cluster: ClusterSettings | None = None
    mqtt: BrokerSettings | None = None
    transformer: DevicesSettings | None = None
    solar_forecast: SolarForecastSettings | None = None

    def __post_init__(self) -> None:
        if not CHAIN_ID.fullmatch(self.chain_id):
            what = Message(
                "is %(name)s; write 1 to 50 letters, digits, '.', '_' or '-', first a letter or digit",
                name=repr(self.chain_id[:80]),
            )
            raise WrongField("chain_id", what)
        if wrong := _unknown_zone(("time_zone",), self.time_zone):
            raise wrong
        if self.is_official and self.slot_minutes != 15:
            raise WrongField("slot_minutes", "the official split comes in quarter hours; write 15")
        if self.is_official and self.day.on_demand:
            raise WrongField(("day", "on_demand"), "the official split is always billed on demand; remove it")
        is_peer_to_peer = self.trading.kind == "peer-to-peer"
        if (is_peer_to_peer or self.trading.private_trades) and not self.has_agenda:
            what = Message("a market that bills on demand or by the official split cannot trade; remove it")
            raise WrongField(("trading", "kind" if is_peer_to_peer else "private_trades"), what)

    @property
    def is_official(self) -> bool:
        """Whether members keep their suppliers, and pay only for the energy that the grid operator shares."""
        return self.billing == "official-split"

    @property
    def has_agenda(self) -> bool:
        """Whether the service has scheduled duties; if not, it can be idle until the treasurer bills."""
        return not (self.is_official or self.day.on_demand)

    @property
    def zone(self) -> tzinfo:
        """The market's time zone."""
        return time_zone(self.time_zone)

    @property
    def market_id(self) -> str:
        """The ID of the market whose order books the homes use; by default the organisation's name."""
        return self.trading.market or self.organisation

    @property
    def slot_s(self) -> int:
        """A slot's length in seconds."""
        return 60 * self.slot_minutes

    @property
    def calendar(self) -> SlotCalendar:
        """The market's days and slots."""
        return SlotCalendar(self.zone, self.slot_s)

    def slots_of(self, day: date) -> range:
        """Return when each slot of a local day begins."""
        return self.calendar.slots_of(day)


_OWN_LEDGER: Final = """\
[ledger]
address = "$address"    # where homes and commands reach the ledger, which runs inside the service
# For a network of several organisations, name its gateways instead:
# gateways = ["node.north.example:7460", "node.south.example:7460"]
# gateway_ca = "tls-ca.pem"\
"""

TEMPLATE: Final = SettingsTemplate(
    """\
# The market of a community, run by its utility. Start it with: wattloom market serve FOLDER

organisation = "$organisation"         # the utility's name on the ledger
chain_id = "$chain_id"             # the ledger's name
time_zone = "$time_zone"   # time zone of the market; choose it before the first start
tariff = "$tariff"   # a published tariff, or a file beside this one; see docs/reference/files/tariffs.md
# sharing = "sharing.yaml"   # the sharing key; by use if left out; see docs/how-to/utility/tariffs.md
slot_minutes = $slot_minutes             # 15, 30 or 60: as your meters count
credit = 500                  # how much a home may owe, for each month of its invoice period
$co2_g_per_kwh # what the grid's energy emits; the portal then tells homes what they avoid
$language
$ledger

[day]                         # times of day, in the market's time zone
session = "12:00"             # homes plan tomorrow together
$bills # yesterday is shared among neighbours and billed
$invoices_on # day of the month on which the last month's invoices are written
invoice_period = "month"      # or "quarter" or "year"; see docs/how-to/utility/invoices.md
# bill_closed_days_from = 2026-01-01  # invoice days before the first start, too

[accounts]                    # see docs/reference/market/customer-accounts.md
set_off = true                # a customer's credits pay other open invoices before any money goes out
printed_reference = true      # customers quote the printed invoice number in their transfers
# approval_above = 100        # larger payouts and credits need two people; 500 with two staff accounts

[trading]
$kind # $kind_comment
$coordination # how they plan; "admm": on the ledger; "auto": there unless too slow; "none"
stand_ins = true              # peer-to-peer: neighbours cover missed trades, and you keep no charge for them
battery_resale = false        # true: batteries may buy from the grid to sell to neighbours
may_raise_peak = false        # true: joint plans may draw more than the homes would at their peak alone
mask_in_circles = true        # a faulty agent takes only its circle of about four out; members see each sum
ask_live_balance = true       # families with a battery or a car are asked once whether these may follow it
gate_closure_minutes = $gate_closure_minutes      # until so long before delivery
$private_trades # true: families trade privately; see docs/how-to/operator/hold-node.md
# hold_node = "../node"       # only if you run your hold node apart from the service
# backbone = "backbone.yaml"  # and the same for the backbone
$market # in whose books agents order, for the homes that have chosen that

$servers

# [databases]                 # PostgreSQL instead of files in this folder; choose before you add homes
# records = "postgresql://wattloom@localhost/records"
# views = "postgresql://wattloom@localhost/views"
# accounts = "postgresql://wattloom@localhost/accounts"

[readings]                    # what your meter files leave open; see docs/reference/files/meter-files.md
# time_zone = "$time_zone"   # time zone of their timestamps
# label = "end"               # the end of an interval that its time names
# unit = "kWh"
# dates = "day-first"
estimate = true               # silent meters are estimated; false: their bills and invoices wait
estimate_after_days = 3       # when their readings are so late, and in any case before the invoices

# [meters]                    # certified meters; see docs/how-to/utility/readings.md
# address = "127.0.0.1:7470"  # where they reach the identity service, which runs inside the service

# [mqtt]                      # steers hosted homes' devices; see docs/reference/homes/agent-at-home.md
# host = "broker.example.org" # on port 8883, with TLS
# user = "market"             # its password stands in keys/mqtt.password

# [transformer]               # a meter for the live balance; see docs/reference/protocols/live-balance.md
# link = "mqtt"               # it publishes {"grid_w": 12500} to wattloom/grid.transformer/telemetry
# mqtt = { host = "broker.example.org" }

# [solar_forecast]            # from Open-Meteo; for its terms, see docs/reference/protocols/coordination.md
# url = "https://api.open-meteo.com/v1/forecast"
# latitude = 48.21
# longitude = 16.37

# [cluster]                   # plans on other machines; see docs/how-to/operator/cluster.md
# scheduler = "tls://scheduler.example.org:8786"

# [monitoring]                # see docs/how-to/utility/monitoring.md
# identity_port = 9470        # the --metrics-port of your identity service: its checks join the market's
# hold_node_port = 9490       # the same of your hold node
# block_age_s = 30            # a ledger that has owed a block for longer has stalled

# [staff]                     # see docs/how-to/utility/staff.md, also for single sign-on
# second_factor = true        # staff must set up one-time codes
# session_hours = 10          # and must sign in again after this time

# [legal]                     # links at the foot of each page
# imprint = "https://example.org/imprint"
# privacy = "https://example.org/privacy"
# accessibility = "https://example.org/accessibility"

# [mail]                      # lets people choose notices in the portal; see docs/how-to/utility/portal.md
# host = "smtp.example.org"   # on port 587, with STARTTLS
# sender = "energy@example.org"
# user = "energy"             # its password stands in keys/mail.password
# invoices_from = 2026-06-01  # e-mail the invoices and reminders that are written from this day on
""",
    own_ledger=_OWN_LEDGER,
)

OFFICIAL_TEMPLATE: Final = SettingsTemplate("""\
# A community whose members keep their suppliers; see docs/how-to/utility/communities.md

organisation = "$organisation"         # the community's name on the ledger
chain_id = "$chain_id"             # the ledger's name
time_zone = "$time_zone"   # time zone of the market; choose it before the first start
tariff = "$tariff"        # the prices of received and given energy, fees and VAT
billing = "official-split"    # only shared energy is billed, as the grid operator has split it
$language
$ledger

[day]
invoice_period = "quarter"    # or "month" or "year"; see docs/how-to/utility/invoices.md
# first_invoiced_month = 2026-01-01   # if another program has billed earlier months that your files have

[accounts]                    # see docs/reference/market/customer-accounts.md
set_off = true                # a customer's credits pay other open invoices before any money goes out
printed_reference = true      # customers quote the printed invoice number in their transfers

[readings]
bill_provisional = false      # true: invoices do not wait for final values, and are corrected later
communities = []              # your ID in the grid operator's XML files; while empty, that of the first file

# [mail]                      # sends invoices; see docs/how-to/utility/portal.md
# host = "smtp.example.org"   # on port 587, with STARTTLS
# sender = "energy@example.org"
# user = "energy"             # its password stands in keys/mail.password
# invoices_from = 2026-06-01  # e-mail the invoices and reminders that are written from this day on
""")

OFFICIAL_TARIFF: Final = Template("""\
# Prices of shared energy, without VAT; see docs/how-to/utility/communities.md
name: Community tariff
source: an example; put your own prices here
currency: EUR
time_zone: $time_zone
valid_from: $valid_from
vat_percent: 0
charges:      # what members pay for the energy that they receive
  - {name: Energy, part: energy, energy_from: any, cents_per_kwh: 11}
feed_in:      # what they are paid for the energy that they give
  - {cents_per_kwh: 9}
# fixed:      # for each member
#   - {name: Membership, per_month: 1}
""")


def read_settings(file: Path, *, warns: bool = True) -> MarketSettings:
    """Read `market.toml`; raise `SettingsError`, which names file, line, field and remedy."""
    try:
        return parse_settings(file.read_bytes(), file, warns=warns)
    except OSError as error:
        remedy = (
            Message("run this as the user who owns the market's folder")
            if isinstance(error, PermissionError)
            else Message(
                "name the market's folder. Bring a lost one back with `wattloom market restore`, or make a "
                "market with `wattloom market init`"
            )
        )
        problem = Message("cannot be read (%(reason)s)", reason=system_reason(error))
        raise SettingsError(prefixed(file, join_messages([problem, remedy]))) from error


def parse_settings(text: bytes, file: Path, *, warns: bool = True) -> MarketSettings:
    """Parse the text of a `market.toml`; raises as `read_settings` does."""
    try:
        settings = parse_form(text, MarketSettings, ignored=RETIRED)
    except FieldError as error:
        raise SettingsError(error.in_file(file)) from error
    if warns:
        for doubt in (*_doubts(settings), *_retired(as_text(text))):
            log.warning(locate(doubt, as_text(text)).in_file(file))
    return settings


def _doubts(settings: MarketSettings) -> Iterator[WrongField]:
    """Yield warnings for a missing port or an unknown zone; gRPC and the meter files may supply them."""
    ledger = settings.ledger
    for address in ledger.gateways or (ledger.address,):
        if not re.search(r":[0-9]{1,5}\Z", address):
            place = ("ledger", "gateways" if ledger.gateways else "address")
            yield WrongField(place, f"{address!r} has no port; write host:port, such as 127.0.0.1:7460")
    if wrong := _unknown_zone(("readings", "time_zone"), settings.readings.time_zone or "UTC"):
        yield wrong


def _retired(text: str) -> Iterator[WrongField]:
    """Yield warnings for the settings of a valid file that no longer exist."""
    tree = tomllib.loads(text)
    for (section, name), successor in RETIRED.items():
        if name in tree.get(section, {}):
            yield WrongField((section, name), f"has no effect, because {successor}; delete the line")


def _unknown_zone(place: Place, name: str) -> WrongField | None:
    try:
        time_zone(name)
    except UnknownTimeZone as error:
        return WrongField(place, message_of(error))
    return None


def since_midnight(at: str) -> timedelta:
    """Return how long after midnight a time of day is."""
    hours, minutes = at.split(":")
    return timedelta(hours=int(hours), minutes=int(minutes))
