# The add-on for Home Assistant OS: docs/how-to/family/agent-at-home.md.
# It stands at the top because the Supervisor builds from this file's folder alone, with the Dockerfile beside it.
# The store shows icon.png and DOCS.md from this folder too.
name: Wattloom
slug: wattloom
version: 0.12.0.dev0
description: Plans and steers battery, car and heat pump by your own tariff, or in an energy community. Experimental.
# No `stage`: the store may hide all but stable add-ons from users outside of its advanced mode.
arch: [aarch64, amd64]
homeassistant_api: true
ingress: true
ingress_port: 8099
panel_admin: false # the whole family gets the page; the set-up asks who is an administrator
panel_icon: mdi:home-lightning-bolt
watchdog: tcp://[HOST]:8099
timeout: 90 # the agent releases the devices before it ends
backup: cold # a copy of a database in use may be damaged
