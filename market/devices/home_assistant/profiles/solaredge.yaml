# Source: Home Assistant 2026.12.2, components/solaredge_modbus: number.py, select.py, sensor.py
title: SolarEdge (SolarEdge Modbus)
device: battery
integrations: [solaredge_modbus]
advice: >-
  Set the storage control mode to remote control, the storage default mode and command mode to maximize
  self-consumption, and the AC charge policy to always. The integration has no sensor of solar power, since the
  inverter's power includes the battery's: make a template helper in W that adds the inverter's DC power and the
  battery's DC power, and choose it as solar power. A positive power of the meter usually means export.
reading_s: 30
writes_per_day: 48
lasts_s: 3600  # the inverter's usual command timeout, which this integration does not show
power_positive: charging
entities:
  power: {domain: sensor, unique_id: _battery_.+_dc_power$}
  level: {domain: sensor, unique_id: _battery_.+_state_of_energy$}
  control: {domain: select, label: Storage control mode, key: storage_control_mode, needs: remote_control}
  command: {domain: select, label: Storage command mode, key: storage_command_mode, normal: maximize_self_consumption}
  charge_limit: {domain: number, label: Charge limit, key: charge_limit, not_normal: [0]}
  discharge_limit: {domain: number, label: Discharge limit, key: discharge_limit, not_normal: [0]}
modes:
  charge:
    - {set: charge_limit, to: $power}
    - {set: command, to: charge_from_solar_and_grid, again: true}
  discharge:
    - {set: discharge_limit, to: $power}
    - {set: command, to: discharge_to_maximize_export, again: true}
  hold:
    - {set: command, to: solar_only, again: true}
  normal:
    - {set: command}
