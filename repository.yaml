# Makes this repository's address one that Home Assistant's add-on store accepts. The add-on is config.yaml.
name: Wattloom
