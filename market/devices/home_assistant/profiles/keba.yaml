# Source: Home Assistant 2026.12.2, components/keba: __init__.py, sensor.py, binary_sensor.py, services.yaml
title: KEBA P30 (Keba Charging Station)
device: car
integrations: [keba]
advice: >-
  Leave the integration's failsafe mode off, since it needs a command every few seconds.
  A release always enables the charger, also at each start of Home Assistant.
writes_per_day: 288
entities:
  power: {domain: sensor, unique_id: _charging_power$}
  plugged_in: {domain: binary_sensor, unique_id: _plug_state$}
  current:
    domain: sensor
    label: Max Current
    unique_id: _max_current$
    not_normal: [0]
    written_by: {action: keba.set_current, data: {current: $value}}
modes:
  charge:
    - {set: current, to: $power}
    - {action: keba.enable}
  pause:
    - {action: keba.disable}
  normal:
    - {set: current}
    - {action: keba.enable}
