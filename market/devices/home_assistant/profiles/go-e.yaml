# Source: github.com/marq24/ha-goecharger-api2 (b48a90c): const.py, __init__.py
title: go-e Charger (go-eCharger API v2)
device: car
integrations: [goecharger_api2]
advice: Use the charger's basic mode, and a fixed number of phases.
reading_s: 60
writes_per_day: 288
entities:
  power: {domain: sensor, key: nrg_11}
  plugged_in: {domain: binary_sensor, key: car_0}
  current: {domain: number, label: Requested current (amp), key: amp}
  force: {domain: select, label: Force state (frc), key: frc, not_normal: [1]}
modes:  # frc: 0 is neutral, 1 is off, 2 is on
  charge:
    - {set: current, to: $power}
    - {set: force, to: $first}
  pause:
    - {set: force, to: 1}
