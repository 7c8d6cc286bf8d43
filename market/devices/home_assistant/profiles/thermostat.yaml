# Any climate entity with a room temperature and a single target.
title: A thermostat
device: heat_pump
advice: Switch off the thermostat's own schedule, which would look like a change by hand.
writes_per_day: 48
entities:
  thermostat: {domain: climate, label: Thermostat}
modes:
  heat:
    - {set: thermostat, to: $temperature}
