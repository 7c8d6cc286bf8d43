# Alert rules for Wattloom's servers. Test them with: promtool test rules alerts.test.yml
# Service and portal both report all checks of a town; `max by` makes one alert of the two.
groups:
  - name: wattloom
    rules:
      - alert: WattloomCheckFailing
        expr: max by (organisation, part, check) (wattloom_check_state) == 2
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.organisation }}: {{ $labels.part }}.{{ $labels.check }} fails"
          description: &advice >-
            {{ with printf "wattloom_check_advice_info{organisation=%q,part=%q,check=%q}" $labels.organisation $labels.part $labels.check | query -}}
            {{ . | first | label "affects" }} {{ . | first | label "remedy" }}
            {{- end }}

      # Also holds while a check fails, so that one that changes between the two states is not missed.
      - alert: WattloomCheckWarning
        expr: max by (organisation, part, check) (wattloom_check_state) >= 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.organisation }}: {{ $labels.part }}.{{ $labels.check }} needs attention"
          description: *advice

      - alert: WattloomServerDown
        expr: up{job="wattloom"} == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.server }} at {{ $labels.instance }} does not answer"
          description: Start it, with its --metrics-port. Its log says why it has ended.

      - alert: WattloomNotScraped
        expr: absent(up{job="wattloom"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Prometheus scrapes no server of Wattloom
          description: No other alert can fire. Add the job wattloom of prometheus.yml.

      # For machines that run a node and no town. At rest the height stands still, and the ledger's time goes on.
      - alert: WattloomNodeStandsStill
        expr: changes(wattloom_ledger_time_seconds[3m]) == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "the node at {{ $labels.instance }} waits in vain for a block"
          description: Run `wattloom network status` on its machine, which names the cause.

      - alert: WattloomNodeCatchesUp
        expr: wattloom_node_behind_blocks > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the node at {{ $labels.instance }} is {{ $value }} blocks behind its peers"
          description: Do not stop a validator until it has caught up. If the number grows, its machine is too slow.

      - alert: WattloomNodeWillStop
        expr: wattloom_node_stops_at_height
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.node }} lacks {{ $labels.lacks }}, and stops at block {{ $value | printf \"%.0f\" }}"
          description: Install the release or the plug-in, and restart the node.

      - alert: WattloomBacklog
        expr: max by (instance) (wattloom_node_waiting_transactions or wattloom_gateway_pending_transactions) >= 1000
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} transactions wait at {{ $labels.instance }}"
          description: The ledger gets more than it can commit. Its newest blocks show who sends them.

      - alert: WattloomValidatorDoesNotSign
        expr: wattloom_validator_signs == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} does not sign, as seen from {{ $labels.instance }}"
          description: Ask its organisation to run `wattloom network status`.

      - alert: WattloomNoSpareValidator
        expr: wattloom_validators_spare == 0 and on (instance) wattloom_validator_signs == 0
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ printf "sum(wattloom_validator_signs{instance=%q})" $labels.instance | query | first | value }} of
            {{ printf "count(wattloom_validator_signs{instance=%q})" $labels.instance | query | first | value }} sign;
            one more failure stops the ledger
          description: Do not restart a validator now. `wattloom network status` names the missing ones.

      - alert: WattloomPeerMissing
        expr: wattloom_peer_connected == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the node at {{ $labels.instance }} does not hear from {{ $labels.node }}"
          description: Run `wattloom network status` on its machine, which names the cause.

      - alert: WattloomCertificateEnds
        expr: wattloom_certificate_end_seconds - time() < 30 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.certificate }} has less than 30 days left"
          description: Run `wattloom network status` on the machine of {{ $labels.instance }}, which names the remedy.

      - alert: WattloomContractCallStuck
        expr: wattloom_plugin_call_stuck == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.function }} does not end at block {{ $labels.height }}"
          description: &recovery See "Recover from a faulty contract" in the manual.

      - alert: WattloomResultsDiffer
        expr: wattloom_results_differ == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "nodes disagree on block {{ $labels.height }}, which called {{ $labels.function }}"
          description: *recovery

      - alert: WattloomTimerSuspended
        expr: max by (function) (wattloom_timers_suspended) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.function }} has failed as a timer, and is suspended"
          description: See "Recover from a faulty contract" or "A built-in timer has failed" in the manual.
