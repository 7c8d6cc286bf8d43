# Source: Home Assistant 2026.12.2, components/vicare/climate.py
title: Viessmann (ViCare)
device: heat_pump
integrations: [vicare]
advice: >-
  Keep one heating programme active all day. A target changes the programme that is active,
  and a release cannot reach one that has ended.
heats_in_auto: true
delay_s: 300
reading_s: 600
writes_per_day: 24  # the maker's cloud allows 1,450 calls a day, polling included
entities:
  thermostat: {domain: climate, label: Thermostat}
modes:
  heat:
    - {set: thermostat, to: $temperature}
