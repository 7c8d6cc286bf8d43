# Source: github.com/wlcrs/huawei_solar (1fd5bd5): services.py, sensor.py
title: Huawei LUNA (Huawei Solar)
device: battery
integrations: [huawei_solar]
advice: >-
  Set the integration up with elevated permissions, and allow charging from the grid. The battery's power in
  Wattloom must not be above its maximum charge and discharge power.
reading_s: 60
writes_per_day: 48  # each command is four registers
lasts_s: 3600
power_positive: charging
entities:
  power: {domain: sensor, unique_id: _storage_charge_discharge_power$}
  level: {domain: sensor, unique_id: _storage_state_of_capacity$}
modes:
  charge:
    - {action: huawei_solar.forcible_charge, data: {device_id: $device, power: $watts, duration: $minutes}}
  discharge:
    - {action: huawei_solar.forcible_discharge, data: {device_id: $device, power: $watts, duration: $minutes}}
  hold:
    - {action: huawei_solar.forcible_charge, data: {device_id: $device, power: 0, duration: $minutes}}
  normal:
    - {action: huawei_solar.stop_forcible_charge, data: {device_id: $device}}
