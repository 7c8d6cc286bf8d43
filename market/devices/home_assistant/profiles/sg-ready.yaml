# A relay on the SG-Ready contact that recommends running (state 3). The heat pump is never blocked.
title: SG-Ready contact
device: heat_pump
advice: The relay must close the contact that recommends running, not the one that blocks the heat pump.
delay_s: 600
writes_per_day: 12  # each boost may start the compressor
entities:
  relay: {domain: switch, label: Relay of the SG-Ready contact, normal: "off"}
modes:
  boost:
    - {set: relay, to: "on"}
