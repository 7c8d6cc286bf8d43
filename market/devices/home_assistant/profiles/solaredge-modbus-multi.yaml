# Source: github.com/WillCodeForCats/solaredge-modbus-multi (f0ab4b1): const.py, number.py, select.py, sensor.py
title: SolarEdge (SolarEdge Modbus Multi)
device: battery
integrations: [solaredge_modbus_multi]
advice: >-
  In the integration's options, switch on Storage Control and poll every 30 seconds. Set Storage Control Mode to
  Remote Control, Storage Default Mode and Storage Command Mode to Maximize Self Consumption, AC Charge Policy to
  Always Allowed, and Storage Command Timeout to 3600 seconds.
reading_s: 300
writes_per_day: 48  # the integration warns of wear of the flash memory
lasts_s: 3600
power_positive: charging
entities:
  power: {domain: sensor, unique_id: '_B\d_dc_power$'}
  level: {domain: sensor, unique_id: '_B\d_battery_soe$'}
  control: {domain: select, label: Storage Control Mode, unique_id: _storage_control_mode$, needs: Remote Control}
  command: {domain: select, label: Storage Command Mode, unique_id: _storage_command_mode$, normal: Maximize Self Consumption}
  charge_limit: {domain: number, label: Storage Charge Limit, unique_id: _storage_charge_limit$, not_normal: [0]}
  discharge_limit: {domain: number, label: Storage Discharge Limit, unique_id: _storage_discharge_limit$, not_normal: [0]}
modes:
  charge:
    - {set: charge_limit, to: $power}
    - {set: command, to: Charge from Solar Power and Grid, again: true}
  discharge:
    - {set: discharge_limit, to: $power}
    - {set: command, to: Discharge to Maximize Export, again: true}
  hold:  # not by limits of 0, which would outlast the command
    - {set: command, to: Solar Power Only (Off), again: true}
  normal:
    - {set: command}
