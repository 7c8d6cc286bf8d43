# Source: Home Assistant 2026.12.2, components/nibe_heatpump/climate.py
title: NIBE (Nibe Heat Pump)
device: heat_pump
integrations: [nibe_heatpump]
advice: Use the room sensor, with the thermostat in heat mode. On the heating curve alone it has no target.
writes_per_day: 24
entities:
  thermostat: {domain: climate, label: Thermostat}
modes:
  heat:
    - {set: thermostat, to: $temperature}
