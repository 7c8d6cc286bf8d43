# Source: Home Assistant 2026.12.2, components/fronius: number.py, switch.py, sensor.py, coordinator.py
title: Fronius GEN24 (Fronius)
device: battery
integrations: [fronius]
advice: >-
  Allow control by Modbus TCP in the inverter, and set Modbus up in the integration. Leave the integration's
  fallback period for limits off: limits that end by themselves look like a change by hand.
  Keep both limits of the battery at 100 %. On the device SolarNet, enable the sensor "Power battery".
reading_s: 60
writes_per_day: 96
power_positive: discharging
entities:
  power: {domain: sensor, unique_id: -power_flow-power_battery$}
  level: {domain: sensor, key: state_of_charge}
  full_power: {domain: sensor, label: Battery power limit reference, key: battery_power_limit_reference}
  charge_limit: {domain: number, label: Battery charge power limit, key: battery_charge_power_limit, not_normal: [0]}
  discharge_limit: {domain: number, label: Battery discharge power limit, key: battery_discharge_power_limit, not_normal: [0]}
  limits_charge: {domain: switch, label: Switch of the charge power limit, key: battery_charge_power_limit_enabled}
  limits_discharge: {domain: switch, label: Switch of the discharge power limit, key: battery_discharge_power_limit_enabled}
  grid_charging: {domain: switch, label: Battery grid charging, key: battery_grid_charging}
# A negative limit forces the other direction, so the two limits pin the power between them. The integration
# refuses limits that leave no power at all, so each mode first lifts one.
modes:
  charge:
    - {set: grid_charging, to: "on"}
    - {set: discharge_limit, to: 100}
    - {set: charge_limit, to: $power}
    - {set: discharge_limit, to: -$power}
    - {set: limits_charge, to: "on"}
    - {set: limits_discharge, to: "on"}
  discharge:
    - {set: charge_limit, to: 100}
    - {set: discharge_limit, to: $power}
    - {set: charge_limit, to: -$power}
    - {set: limits_charge, to: "on"}
    - {set: limits_discharge, to: "on"}
  hold:
    - {set: discharge_limit, to: 100}
    - {set: charge_limit, to: 0}
    - {set: discharge_limit, to: 0}
    - {set: limits_charge, to: "on"}
    - {set: limits_discharge, to: "on"}
