# Source: Home Assistant 2026.12.2, components/wallbox: const.py, number.py, switch.py
title: Wallbox Pulsar (Wallbox)
device: car
integrations: [wallbox]
advice: Switch off the charger's own schedules and solar charging.
delay_s: 120
reading_s: 180
writes_per_day: 48  # the maker's cloud refuses frequent requests
unplugged: [Disconnected, Ready, Locked]
entities:
  power: {domain: sensor, key: charging_power}
  plugged_in: {domain: sensor, key: status_description}
  current: {domain: number, label: Maximum charging current, key: maximum_charging_current}
  switch: {domain: switch, label: Pause/resume, key: pause_resume, normal: "on"}
modes:
  charge:
    - {set: current, to: $power}
    - {set: switch, to: "on"}
  pause:
    - {set: switch, to: "off"}
