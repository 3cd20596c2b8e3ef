# Alerts for GETVPN key servers. Each description gives the next diagnostic step. The tests are in quorate.test.yml.
groups:
  - name: quorate
    rules:
      - alert: QuorateKeyServerDown
        expr: up{job="quorate"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Key server {{ $labels.instance }} cannot be scraped"
          description: "Members fail over to the other key servers. If ksd is running, check whether its API certificate or the Prometheus token has expired ('ksctl token list')."
      - alert: QuorateNotReady
        expr: quorate_ready == 0 and quorate_removed == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Key server {{ $labels.instance }} is not ready and rejects registrations"
          description: "Run 'ksctl show readyz' on that server to see the reason."
      - alert: QuorateNoKeyServerReady
        expr: (sum(quorate_ready{job="quorate"}) or vector(0)) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No key server is ready"
          description: "Members keep forwarding traffic until their keys expire. Run 'ksctl cluster status' on each server."
      - alert: QuoratePrimaries
        expr: sum(quorate_primary{job="quorate"}) != 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} key servers are primary; expected one"
          description: "The cluster cannot generate new keys without a primary. Run 'ksctl cluster status'."
      # Rekeys are normally hours apart, so the first condition uses the result of the last one. The second detects continuous
      # retransmission. Its range is too short to fire for a single rekey, because multicast rekeys are always repeated.
      - alert: QuorateMembersSilent
        expr: >-
          max by (job, group) (quorate_members_silent) > 0.2 * max by (job, group) (quorate_members)
          or rate(quorate_rekey_retransmits_total[5m]) > 0.2 * rate(quorate_rekey_datagrams_total[5m])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Many rekeys {{ if $labels.group }}of group {{ $labels.group }}{{ else }}from {{ $labels.instance }}{{ end }} are not acknowledged"
          description: "Run 'ksctl show crypto gdoi ks members' to see which members missed them."
      - alert: QuorateRefusedNegotiations
        expr: rate(quorate_phase1_unauthorized_total[10m]) + rate(quorate_phase1_failed_total[10m]) > 0.1
        for: 5m # Shorter than the range, or a single burst would never fire.
        labels: {severity: warning}
        annotations:
          summary: "IKE negotiations are failing or being rejected at {{ $labels.instance }}"
          description: "Run 'ksctl show events' to see the peers and the reasons."
      - alert: QuorateClock
        expr: quorate_clock_ahead_seconds > 10 or quorate_clock_ahead_seconds < -10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of key server {{ or $labels.server $labels.address }} is {{ $value }} s off relative to the other key servers"
          description: "Check NTP on that server. Certificate validation and time-based anti-replay require accurate time."
      - alert: QuorateCertificateEnds
        expr: quorate_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A certificate used for member authentication expires within 30 days"
          description: "The TRUST_EXPIRES log message names the certificate. Renew it and reload ksd."
      - alert: QuorateMemberCertificateExpires
        expr: min by (job, group) (quorate_member_certificate_expiry_timestamp_seconds) - time() < 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate chain of a member of group {{ $labels.group }} expires within 30 days"
          description: "The KS_GM_CERT_EXPIRES log message names the member. Renew the certificate and make the member re-register."
      - alert: QuorateCRLOverdue
        expr: min by (job) (quorate_crl_next_update_timestamp_seconds) < time()
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A CRL is past its next update, so recent revocations may not be enforced"
          description: "Run 'ksctl show crypto pki trustpoints' to identify it, then check the CA and the CRL timer."
      - alert: QuorateBackupOverdue
        # The range keeps the alert working after the only server with a timer is lost or replaced.
        expr: max by (job) (last_over_time(quorate_backup_due_timestamp_seconds[7d])) < time()
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "No key server has taken a scheduled backup in time"
          description: "Run 'ksctl status' for the cause, and check that the backup timer is enabled."
      - alert: QuoratePolicyFileDiffers
        expr: quorate_policy_file_differences > 0
        for: 1d
        labels: {severity: info}
        annotations:
          summary: "The configuration file of {{ $labels.instance }} differs from the cluster's active policy"
          description: "Run 'ksctl policy diff file' to see the differences."
      - alert: QuorateRekeyEngineStuck
        expr: increase(quorate_engine_stuck_total[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The rekey engine of {{ $labels.instance }} stalled"
          description: "Run 'ksctl show readyz' and check the server's log for that time."
      # Every server reports on all of them, so these rules merge the reports.
      - alert: QuorateFailure
        expr: >-
          max by (job, server, cause, state) (quorate_server_problems{state="failed"}) > 0
          or quorate_health_problems{scope="group", state="failed"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Key server {{ or $labels.server $labels.instance }} reports a failure: {{ $labels.cause }} {{ $labels.group }}"
          description: "Run 'ksctl status' for the reason and the remedy."
      - alert: QuorateProblem
        expr: >-
          max by (job, server, cause, state) (quorate_server_problems{state!="failed"}) > 0
          or max by (job, cause, state, group) (quorate_health_problems{scope!="server"}
          unless quorate_health_problems{scope="group", state="failed"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ if $labels.server }}Key server {{ $labels.server }} is{{ else }}{{ $value }} key servers or members are{{ end }} {{ $labels.state }}: {{ $labels.cause }} {{ $labels.group }}"
          description: "Run 'ksctl status' for the reason and the remedy.{{ if $labels.group }} 'ksctl branch list --state attention' lists the affected branches.{{ end }}"
      # Unlike QuorateProblem, this keeps firing when the cause changes. Inactive branches, such as those not installed yet, raise no alert.
      - alert: QuorateBranchFailed
        expr: max by (job) (quorate_branches{state="failed"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Branches whose traffic is interrupted or unprotected: {{ $value }}"
          description: "Run 'ksctl branch list --state attention' to list them with their causes."
      - alert: QuorateDiskFilling
        expr: predict_linear(quorate_disk_free_bytes[1h], 6 * 3600) < 0 and quorate_disk_free_bytes < 0.4 * quorate_disk_size_bytes
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "At the current rate, the disk of key server {{ $labels.instance }} is full within six hours"
          description: "A server stops when it cannot write. Free some space on the file system of node.data_dir, or enlarge it."
      - alert: QuorateHealthUnavailable
        expr: quorate_has_quorum unless quorate_health_state
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Key server {{ $labels.instance }} cannot read its store to judge the members"
          description: "Run 'ksctl status' on that server, and read its log."
      - alert: QuorateKeyExpiring
        expr: max by (job, group, key) (quorate_key_remaining_seconds) < 45
        labels: {severity: critical}
        annotations:
          summary: "The last {{ $labels.key }} of group {{ $labels.group }} expires in {{ $value }} s and has not been renewed"
          description: "Run 'ksctl status'."
      # The last value of this series is the deadline that holds even if no key server answers any more.
      - record: job:quorate_traffic_stop_timestamp_seconds:min
        expr: min by (job) (max by (job, group) (quorate_traffic_stop_timestamp_seconds and on (job, instance) quorate_has_quorum == 1))
      - alert: QuorateRunningOnReserve
        expr: >-
          (min by (job) (max by (job, group) (quorate_traffic_stop_timestamp_seconds))
          or last_over_time(job:quorate_traffic_stop_timestamp_seconds:min[15d])) - time()
          unless on (job) quorate_has_quorum == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No key server with a quorum answers; traffic between sites {{ if gt $value 0.0 }}stops in {{ humanizeDuration $value }}{{ else }}may have stopped{{ end }}"
          description: "Restart or reconnect the key servers, and reboot no branch until then. 'gm-agent status' on a branch shows its own deadline."
      - alert: QuorateReserveLow
        expr: >-
          max by (job, group) (quorate_traffic_stop_timestamp_seconds) - time() < 0.9 * max by (job, group) (quorate_key_reserve_seconds)
          and on (job) quorate_has_quorum == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Members of group {{ $labels.group }} receive no new keys; their traffic stops in {{ humanizeDuration $value }}"
          description: "Run 'ksctl status' on the primary."
