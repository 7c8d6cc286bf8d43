# Source: github.com/lbbrhzn/ocpp (a37fed3): number.py, sensor.py, const.py
title: A charger by OCPP (Open Charge Point Protocol)
device: car
integrations: [ocpp]
advice: The charger must support smart charging, and report Power.Active.Import.
writes_per_day: 288
unplugged: [Available, Reserved, Unavailable]
entities:
  power: {domain: sensor, unique_id: '\.power_active_import\.sensor$'}
  plugged_in: {domain: sensor, unique_id: '\.status_connector\.sensor$'}
  current: {domain: number, label: Maximum Current, unique_id: '\.maximum_current$', not_normal: [0]}
modes:
  charge:
    - {set: current, to: $power}
  pause:  # not by the switch Charge Control, which ends the transaction
    - {set: current, to: 0}
