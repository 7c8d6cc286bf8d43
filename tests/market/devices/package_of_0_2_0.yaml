# Written by Wattloom: returns each device to its normal mode when the agent falls silent.
# Save this as packages/wattloom.yaml beside configuration.yaml, and restart Home Assistant.
# configuration.yaml must have:
#   homeassistant:
#     packages: !include_dir_named packages
timer:
  wattloom_battery:
    name: Wattloom steers the battery (6007f3)
  wattloom_car:
    name: Wattloom steers the car (17e21b)
  wattloom_heat_pump:
    name: Wattloom steers the heat pump (8d57c3)
automation:
- id: wattloom_release_battery
  alias: Wattloom release battery
  mode: restart
  triggers:
  - trigger: event
    event_type: timer.finished
    event_data:
      entity_id: timer.wattloom_battery
  - trigger: homeassistant
    event: start
  actions:
  - repeat:
      while: '{{ is_state(''timer.wattloom_battery'', ''idle'') and (not (has_value(''select.i1_command'')) or (states(''select.i1_command'') in ["Charge from Solar Power and Grid", "Discharge to Maximize Export"])) }}'
      sequence:
      - wait_template: '{{ has_value(''select.i1_command'') }}'
      - if: '{{ is_state(''timer.wattloom_battery'', ''idle'') and (not (has_value(''select.i1_command'')) or (states(''select.i1_command'') in ["Charge from Solar Power and Grid", "Discharge to Maximize Export"])) }}'
        then:
        - action: select.select_option
          data:
            entity_id: select.i1_command
            option: Maximize Self Consumption
          continue_on_error: true
      - wait_template: '{{ not (is_state(''timer.wattloom_battery'', ''idle'') and (not (has_value(''select.i1_command'')) or (states(''select.i1_command'') in ["Charge from Solar Power and Grid", "Discharge to Maximize Export"]))) }}'
        timeout: '{{ [5 * repeat.index, 300] | min }}'
- id: wattloom_release_car
  alias: Wattloom release car
  mode: restart
  triggers:
  - trigger: event
    event_type: timer.finished
    event_data:
      entity_id: timer.wattloom_car
  - trigger: homeassistant
    event: start
  actions:
  - repeat:
      while: '{{ is_state(''timer.wattloom_car'', ''idle'') and (not (has_value(''number.pulsar_current'') and has_value(''switch.pulsar'')) or (states(''number.pulsar_current'') | float(16.0) < 16.0 - 0.01 or is_state(''switch.pulsar'', ''off''))) }}'
      sequence:
      - wait_template: '{{ has_value(''number.pulsar_current'') and has_value(''switch.pulsar'') }}'
      - if: '{{ is_state(''timer.wattloom_car'', ''idle'') and (not (has_value(''number.pulsar_current'') and has_value(''switch.pulsar'')) or (states(''number.pulsar_current'') | float(16.0) < 16.0 - 0.01 or is_state(''switch.pulsar'', ''off''))) }}'
        then:
        - action: number.set_value
          data:
            entity_id: number.pulsar_current
            value: 16.0
          continue_on_error: true
        - action: switch.turn_on
          data:
            entity_id: switch.pulsar
          continue_on_error: true
      - wait_template: '{{ not (is_state(''timer.wattloom_car'', ''idle'') and (not (has_value(''number.pulsar_current'') and has_value(''switch.pulsar'')) or (states(''number.pulsar_current'') | float(16.0) < 16.0 - 0.01 or is_state(''switch.pulsar'', ''off'')))) }}'
        timeout: '{{ [5 * repeat.index, 300] | min }}'
- id: wattloom_release_heat_pump
  alias: Wattloom release heat pump
  mode: restart
  triggers:
  - trigger: event
    event_type: timer.finished
    event_data:
      entity_id: timer.wattloom_heat_pump
  - trigger: homeassistant
    event: start
  actions:
  - repeat:
      while: '{{ is_state(''timer.wattloom_heat_pump'', ''idle'') and (not (has_value(''climate.room'')) or (0.01 < ((state_attr(''climate.room'', ''temperature'') | float(0)) - 21.0) | abs <= 3.0 + 0.01)) }}'
      sequence:
      - wait_template: '{{ has_value(''climate.room'') }}'
      - if: '{{ is_state(''timer.wattloom_heat_pump'', ''idle'') and (not (has_value(''climate.room'')) or (0.01 < ((state_attr(''climate.room'', ''temperature'') | float(0)) - 21.0) | abs <= 3.0 + 0.01)) }}'
        then:
        - action: climate.set_temperature
          data:
            entity_id: climate.room
            temperature: 21.0
          continue_on_error: true
      - wait_template: '{{ not (is_state(''timer.wattloom_heat_pump'', ''idle'') and (not (has_value(''climate.room'')) or (0.01 < ((state_attr(''climate.room'', ''temperature'') | float(0)) - 21.0) | abs <= 3.0 + 0.01))) }}'
        timeout: '{{ [5 * repeat.index, 300] | min }}'
