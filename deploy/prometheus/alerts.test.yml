# promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: a failing check is one alert with its advice, however many servers report it, until it is ok
    interval: 1m
    input_series:
      - series: wattloom_check_state{instance="a",organisation="north",part="market",check="records"}
        values: 0 2x4 0x20
      - series: wattloom_check_state{instance="b",organisation="north",part="market",check="records"}
        values: 0 2x4 0x20
      - series: wattloom_check_advice_info{organisation="north",part="market",check="records",affects="All homes.",remedy="Start it."}
        values: _ 1x4 stale
      - series: wattloom_check_advice_info{organisation="east",part="market",check="records",affects="Others.",remedy="Wait."}
        values: 1x25
    alert_rule_test:
      - {eval_time: 2m, alertname: WattloomCheckFailing, exp_alerts: []}
      - eval_time: 3m
        alertname: WattloomCheckFailing
        exp_alerts:
          - exp_labels: {severity: critical, organisation: north, part: market, check: records}
            exp_annotations: {summary: "north: market.records fails", description: All homes. Start it.}
      - {eval_time: 6m, alertname: WattloomCheckFailing, exp_alerts: []}
      - {eval_time: 20m, alertname: WattloomCheckWarning, exp_alerts: []}

  - name: a warning wakes nobody, and a check that flaps between warning and failing is not missed
    interval: 1m
    input_series:
      - series: wattloom_check_state{organisation="north",part="ledger",check="gateways"}
        values: 1 2 1 2 1 2 1 1x20
    alert_rule_test:
      - {eval_time: 14m, alertname: WattloomCheckWarning, exp_alerts: []}
      - {eval_time: 15m, alertname: WattloomCheckFailing, exp_alerts: []}
      - eval_time: 15m
        alertname: WattloomCheckWarning
        exp_alerts:
          - exp_labels: {severity: warning, organisation: north, part: ledger, check: gateways}
            exp_annotations: {summary: "north: ledger.gateways needs attention", description: ""}

  - name: a server that stays down is an alert, and a restart is none
    interval: 1m
    input_series:
      - series: up{job="wattloom",server="market",instance="a"}
        values: 1 0x10
      - series: up{job="wattloom",server="portal",instance="b"}
        values: 1 0 0 1x8
    alert_rule_test:
      - {eval_time: 6m, alertname: WattloomNotScraped, exp_alerts: []}
      - eval_time: 6m
        alertname: WattloomServerDown
        exp_alerts:
          - exp_labels: {severity: critical, job: wattloom, server: market, instance: a}
            exp_annotations:
              summary: market at a does not answer
              description: Start it, with its --metrics-port. Its log says why it has ended.

  - name: silence is an alert
    interval: 1m
    input_series:
      - series: up{job="other"}
        values: 1x10
    alert_rule_test:
      - eval_time: 5m
        alertname: WattloomNotScraped
        exp_alerts:
          - exp_labels: {severity: critical, job: wattloom}
            exp_annotations:
              summary: Prometheus scrapes no server of Wattloom
              description: No other alert can fire. Add the job wattloom of prometheus.yml.

  - name: a stalled node is an alert, and a node at rest is none
    interval: 1m
    input_series:
      - series: wattloom_ledger_time_seconds{instance="a"}
        values: 0+60x3 180x10
      - series: wattloom_ledger_time_seconds{instance="b"}
        values: 0+60x14
      - series: wattloom_ledger_height{instance="b"}
        values: 7x14
    alert_rule_test:
      - {eval_time: 5m, alertname: WattloomNodeStandsStill, exp_alerts: []}
      - eval_time: 9m
        alertname: WattloomNodeStandsStill
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: the node at a waits in vain for a block
              description: Run `wattloom network status` on its machine, which names the cause.

  - name: a node without a market names a missing validator, a lost link and a certificate that ends
    interval: 1m
    input_series:
      - {series: 'wattloom_validator_signs{instance="a", node="north-1"}', values: 1x20}
      - {series: 'wattloom_validator_signs{instance="a", node="east-1"}', values: 1x20}
      - {series: 'wattloom_validator_signs{instance="a", node="south-1"}', values: 1x20}
      - {series: 'wattloom_validator_signs{instance="a", node="west-1"}', values: 0x20}
      - {series: 'wattloom_validators_spare{instance="a"}', values: 0x20}
      - {series: 'wattloom_validator_signs{instance="trial", node="only-1"}', values: 1x20}
      - {series: 'wattloom_validators_spare{instance="trial"}', values: 0x20}
      - {series: 'wattloom_peer_connected{instance="a", node="east-1"}', values: 1x20}
      - {series: 'wattloom_peer_connected{instance="a", node="west-1"}', values: 0x20}
      - {series: 'wattloom_certificate_end_seconds{instance="a", certificate="soon"}', values: 2505600x20}
      - {series: 'wattloom_certificate_end_seconds{instance="a", certificate="later"}', values: 2678400x20}
    alert_rule_test:
      - eval_time: 6m
        alertname: WattloomValidatorDoesNotSign
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, node: west-1}
            exp_annotations:
              summary: west-1 does not sign, as seen from a
              description: Ask its organisation to run `wattloom network status`.
      - eval_time: 16m
        alertname: WattloomNoSpareValidator
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: 3 of 4 sign; one more failure stops the ledger
              description: Do not restart a validator now. `wattloom network status` names the missing ones.
      - eval_time: 6m
        alertname: WattloomPeerMissing
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, node: west-1}
            exp_annotations:
              summary: the node at a does not hear from west-1
              description: Run `wattloom network status` on its machine, which names the cause.
      - eval_time: 6m
        alertname: WattloomCertificateEnds
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, certificate: soon}
            exp_annotations:
              summary: soon has less than 30 days left
              description: Run `wattloom network status` on the machine of a, which names the remedy.

  - name: a node that is behind, one that will stop, and a lasting backlog are named
    interval: 1m
    input_series:
      - {series: 'wattloom_node_behind_blocks{instance="a"}', values: 1610x9}
      - {series: 'wattloom_node_behind_blocks{instance="b"}', values: 0x9}
      - {series: 'wattloom_node_stops_at_height{instance="a", node="west-1", lacks="rules 9"}', values: 1043200x9}
      - {series: 'wattloom_node_waiting_transactions{instance="a"}', values: 0+1000x9}
      - {series: 'wattloom_gateway_pending_transactions{instance="a"}', values: 0x9}
      - {series: 'wattloom_gateway_pending_transactions{instance="solo"}', values: 4096x9}
      - {series: 'wattloom_node_waiting_transactions{instance="b"}', values: 0x4 5000 0x3}
    alert_rule_test:
      - eval_time: 6m
        alertname: WattloomNodeCatchesUp
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: the node at a is 1610 blocks behind its peers
              description: Do not stop a validator until it has caught up. If the number grows, its machine is too slow.
      - eval_time: 1m
        alertname: WattloomNodeWillStop
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, node: west-1, lacks: rules 9}
            exp_annotations:
              summary: west-1 lacks rules 9, and stops at block 1043200
              description: Install the release or the plug-in, and restart the node.
      - eval_time: 5m
        alertname: WattloomBacklog
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: 5000 transactions wait at a
              description: &backlog The ledger gets more than it can commit. Its newest blocks show who sends them.
          - exp_labels: {severity: warning, instance: solo}
            exp_annotations: {summary: 4096 transactions wait at solo, description: *backlog}

  - name: faulty contracts are named
    interval: 1m
    input_series:
      - {series: 'wattloom_plugin_call_stuck{height="7", function="shop:buy"}', values: 1x5}
      - {series: 'wattloom_results_differ{height="8", function="shop:sell"}', values: 1x5}
      - {series: 'wattloom_timers_suspended{instance="a", function="shop:close"}', values: 2x5}
    alert_rule_test:
      - eval_time: 2m
        alertname: WattloomContractCallStuck
        exp_alerts:
          - exp_labels: {severity: critical, height: "7", function: "shop:buy"}
            exp_annotations:
              summary: shop:buy does not end at block 7
              description: &recovery See "Recover from a faulty contract" in the manual.
      - eval_time: 2m
        alertname: WattloomResultsDiffer
        exp_alerts:
          - exp_labels: {severity: critical, height: "8", function: "shop:sell"}
            exp_annotations:
              summary: nodes disagree on block 8, which called shop:sell
              description: *recovery
      - eval_time: 2m
        alertname: WattloomTimerSuspended
        exp_alerts:
          - exp_labels: {severity: warning, function: "shop:close"}
            exp_annotations:
              summary: shop:close has failed as a timer, and is suspended
              description: See "Recover from a faulty contract" or "A built-in timer has failed" in the manual.

  - name: a proposal that waits for the member's vote is an alert until the member has voted
    interval: 1m
    input_series:
      - series: wattloom_check_state{organisation="north",part="ledger",check="proposals"}
        values: 1x20 0x5
      - series: wattloom_check_advice_info{organisation="north",part="ledger",check="proposals",affects="It expires.",remedy="Vote."}
        values: 1x20 stale
    alert_rule_test:
      - eval_time: 15m
        alertname: WattloomCheckWarning
        exp_alerts:
          - exp_labels: {severity: warning, organisation: north, part: ledger, check: proposals}
            exp_annotations: {summary: "north: ledger.proposals needs attention", description: It expires. Vote.}
      - {eval_time: 22m, alertname: WattloomCheckWarning, exp_alerts: []}
