"""A SolarEdge battery and a go-e charger, simulated as two integrations inside Home Assistant.

Domains, unique IDs, keys, options and ranges are those of solaredge-modbus-multi (f0ab4b1) and
ha-goecharger-api2 (b48a90c). The devices have no timeout, so only Wattloom can restore them. The home uses
600 W, the battery stays half full, and the car is plugged in.
"""

from homeassistant.components.binary_sensor import BinarySensorEntity
from homeassistant.components.number import NumberEntity
from homeassistant.components.select import SelectEntity
from homeassistant.components.sensor import SensorEntity

COMMANDS = [
    "Solar Power Only (Off)",
    "Charge from Solar Power and Grid",
    "Discharge to Maximize Export",
    "Maximize Self Consumption",
]
POWER = {"native_unit_of_measurement": "W", "device_class": "power", "state_class": "measurement"}
LIMIT = {"native_unit_of_measurement": "W", "native_min_value": 0, "native_max_value": 1_000_000}
CURRENT = {"native_unit_of_measurement": "A", "native_min_value": 6, "native_max_value": 16}

ENTITIES = {
    "solaredge_modbus_multi": {
        "sensor.solaredge_m1_ac_power": ("M1_ac_power", POWER),
        "sensor.solaredge_b1_dc_power": ("B1_dc_power", POWER),
        "sensor.solaredge_b1_state_of_energy": (
            "B1_battery_soe",
            {"native_unit_of_measurement": "%", "device_class": "battery"},
        ),
        "select.solaredge_storage_control_mode": ("storage_control_mode", {"options": ["Remote Control"]}),
        "select.solaredge_storage_command_mode": ("storage_command_mode", {"options": COMMANDS}),
        "number.solaredge_storage_charge_limit": ("storage_charge_limit", LIMIT),
        "number.solaredge_storage_discharge_limit": ("storage_discharge_limit", LIMIT),
    },
    "goecharger_api2": {
        "sensor.goe_nrg_11": ("nrg_11", POWER),
        "binary_sensor.goe_car_0": ("car_0", {}),
        "number.goe_amp": ("amp", CURRENT),
        "select.goe_frc": ("frc", {"options": ["0", "1", "2"]}),
    },
}

values = {
    "B1_battery_soe": 50,
    "storage_control_mode": "Remote Control",
    "storage_command_mode": "Maximize Self Consumption",
    "storage_charge_limit": 4_800.0,
    "storage_discharge_limit": 4_900.0,
    "car_0": True,
    "amp": 14.0,
    "frc": "0",
}
shown = []


def settle():
    car_w = 690 * values["amp"] * (values["frc"] != "1")
    most_w, least_w = (
        min(values["storage_charge_limit"], 5_000),
        -min(values["storage_discharge_limit"], 5_000),
    )
    battery_w = [0, most_w, least_w, max(-600 - car_w, least_w)][
        COMMANDS.index(values["storage_command_mode"])
    ]
    values.update(nrg_11=car_w, B1_dc_power=battery_w, M1_ac_power=-(600 + car_w + battery_w))


class Simulated:
    native_value = current_option = is_on = property(lambda self: values[self.key])

    def __init__(self, entity_id, key, attributes):
        self.entity_id, self.key = entity_id, key
        self._attr_name = entity_id.partition(".")[2].replace("_", " ").capitalize()
        self._attr_unique_id, self._attr_translation_key = f"SN123_{key}", key.lower()
        for name, value in attributes.items():
            setattr(self, f"_attr_{name}", value)

    async def async_added_to_hass(self):
        shown.append(self)

    async def async_select_option(self, value):
        values[self.key] = value
        settle()
        for each in shown:
            each.async_write_ha_state()

    async_set_native_value = async_select_option


KINDS = {
    "sensor": SensorEntity,
    "binary_sensor": BinarySensorEntity,
    "number": NumberEntity,
    "select": SelectEntity,
}


def platform(module):
    """Return the function that sets up a module such as `custom_components.goecharger_api2.sensor`."""
    _, integration, domain = module.split(".")
    kind = type("Entity", (Simulated, KINDS[domain]), {})

    async def async_setup_platform(_hass, _config, add, _discovered=None):
        settle()
        add(
            kind(name, *about)
            for name, about in ENTITIES[integration].items()
            if name.startswith(f"{domain}.")
        )

    return async_setup_platform
