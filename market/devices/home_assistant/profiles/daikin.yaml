# Source: github.com/jwillemsen/daikin_onecta (b11443c)
title: Daikin (Daikin Onecta)
device: heat_pump
integrations: [daikin_onecta]
advice: Choose the thermostat of the room temperature, not that of the leaving water, and switch its schedule off.
delay_s: 300
reading_s: 1800
writes_per_day: 12  # the maker's cloud allows 200 calls a day, polling included
entities:
  thermostat: {domain: climate, label: Thermostat}
modes:
  heat:
    - {set: thermostat, to: $temperature}
