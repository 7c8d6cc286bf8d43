"""Links from an agent to real devices: Home Assistant, MQTT and plug-ins, behind one safety guard."""
