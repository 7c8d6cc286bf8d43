# Source: github.com/weltmeyer/ha_sonnenbatterie (0d634b0): entities.py, number.py, select.py, sensor_list.py
title: sonnenBatterie (Sonnenbatterie)
device: battery
integrations: [sonnenbatterie]
advice: In the battery's own web page, switch on writing by the JSON API, and reload the integration.
reading_s: 60
writes_per_day: 288
power_positive: discharging
entities:
  power: {domain: sensor, unique_id: _state_battery_inout$}
  level: {domain: sensor, unique_id: _state_charge_user$}
  mode: {domain: select, label: Operating mode, key: select_operating_mode, not_normal: [manual]}
  charge: {domain: number, label: Force charge, key: number_charge, is_write_only: true}
  discharge: {domain: number, label: Force discharge, key: number_discharge, is_write_only: true}
modes:
  charge:
    - {set: mode, to: manual}
    - {set: charge, to: $power}
  discharge:
    - {set: mode, to: manual}
    - {set: discharge, to: $power}
  hold:
    - {set: mode, to: manual}
    - {set: discharge, to: 0}
    - {set: charge, to: 0}
  normal:  # a set point counts only in manual mode
    - {set: mode}
