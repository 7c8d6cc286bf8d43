# Source: github.com/nordicopen/easee_hass (0a95d0d): const.py, services.py, services.yaml
title: Easee (Easee EV Charger)
device: car
integrations: [easee]
advice: Enable the charger's sensor Dynamic charger limit, which is disabled at first.
delay_s: 90
writes_per_day: 96  # by the maker's cloud
unplugged: [disconnected, offline]
entities:
  power: {domain: sensor, key: power}
  plugged_in: {domain: sensor, unique_id: _status$}
  current:  # the dynamic limit; the maximum limit would wear the flash memory
    domain: sensor
    label: Dynamic charger limit
    key: dynamic_charger_limit
    not_normal: [0]
    # Without an end, since the integration drops a command that would only renew a limit.
    written_by: {action: easee.set_charger_dynamic_limit, data: {device_id: $device, current: $value, time_to_live: 0}}
modes:
  charge:
    - {set: current, to: $power}
  pause:
    - {set: current, to: 0}
