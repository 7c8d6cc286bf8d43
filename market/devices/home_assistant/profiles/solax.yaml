# Source: github.com/wills106/homeassistant-solax-modbus (27875b3b): plugin_solax.py, and its page on mode 1
title: SolaX Gen4 and later (SolaX Inverter Modbus)
device: battery
integrations: [solax_modbus]
advice: Let the integration poll its fastest group every 5 seconds, since it repeats the command with each poll.
reading_s: 30
lasts_s: 1200  # these commands stay in RAM, so there is no budget
power_positive: charging
entities:
  power: {domain: sensor, unique_id: '(?<!_pm)(?<!_i\d)_battery_power_charge$'}
  level: {domain: sensor, unique_id: '(?<!_bms)(?<!_bms_2)(?<!_chargeable)(?<!_remaining)_battery_capacity$'}
  control: {domain: select, label: Remotecontrol Power Control, unique_id: _remotecontrol_power_control$, normal: Disabled}
  set_point: {domain: number, label: Remotecontrol Active Power, unique_id: _remotecontrol_active_power$, is_set_point: true}
  duration: {domain: number, label: Remotecontrol Autorepeat Duration, unique_id: _remotecontrol_autorepeat_duration$, is_set_point: true}
  trigger: {domain: button, label: Remotecontrol Trigger, unique_id: _remotecontrol_trigger$}
modes:
  charge:
    - {set: set_point, to: $power}
    - {set: duration, to: $seconds}
    - {set: control, to: Enabled Battery Control}
    - {action: button.press, entity: trigger}
  discharge:
    - {set: set_point, to: -$power}
    - {set: duration, to: $seconds}
    - {set: control, to: Enabled Battery Control}
    - {action: button.press, entity: trigger}
  hold:
    - {set: set_point, to: 0}
    - {set: duration, to: $seconds}
    - {set: control, to: Enabled Battery Control}
    - {action: button.press, entity: trigger}
  normal:
    - {set: control}
    - {action: button.press, entity: trigger}
