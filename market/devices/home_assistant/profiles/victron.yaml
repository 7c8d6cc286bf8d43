# Source: Home Assistant 2026.12.2, components/victron_gx: strings.json, entity.py
title: Victron ESS (Victron GX)
device: battery
integrations: [victron_gx]
advice: >-
  Switch Dynamic ESS off. Holding sets the inverter's power limit to 0, which also stops solar power that comes
  through DC chargers from reaching the home.
reading_s: 60
writes_per_day: 48
modes_only: true
power_positive: charging
entities:
  power: {domain: sensor, key: system_dc_battery_power}
  level: {domain: sensor, key: system_dc_battery_soc}
  state: {domain: select, label: ESS BatteryLife state, key: system_ess_batterylife_state, not_normal: [keep_batteries_charged]}
  inverter_limit: {domain: number, label: ESS max inverter power limit, key: system_ess_max_inverter_power_limit, not_normal: [0]}
modes:
  hold:
    - {set: inverter_limit, to: 0}
    - {set: state, to: $first}
  charge:
    - {set: state, to: keep_batteries_charged}
