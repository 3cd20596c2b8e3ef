# promtool test rules quorate.test.yml
rule_files: [quorate.rules.yml]
evaluation_interval: 1m
tests:
  - name: a healthy three-server cluster raises no alerts
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="ks1"}', values: '1x60'}
      - {series: 'quorate_ready{job="quorate",instance="ks1"}', values: '1x60'}
      - {series: 'quorate_ready{job="quorate",instance="ks2"}', values: '1x60'}
      - {series: 'quorate_removed{job="quorate",instance="ks1"}', values: '0x60'}
      - {series: 'quorate_removed{job="quorate",instance="ks2"}', values: '0x60'}
      - {series: 'quorate_primary{job="quorate",instance="ks1"}', values: '1x60'}
      - {series: 'quorate_primary{job="quorate",instance="ks2"}', values: '0x60'}
      - {series: 'quorate_rekey_datagrams_total{job="quorate",instance="ks1"}', values: '0+1000x60'}
      - {series: 'quorate_rekey_retransmits_total{job="quorate",instance="ks1"}', values: '0+10x60'}
      - {series: 'quorate_clock_ahead_seconds{job="quorate",node="aa",address="10.1.12.2"}', values: '-0.2x60'}
    alert_rule_test:
      - {eval_time: 50m, alertname: QuorateKeyServerDown}
      - {eval_time: 50m, alertname: QuorateNotReady}
      - {eval_time: 50m, alertname: QuorateNoKeyServerReady}
      - {eval_time: 50m, alertname: QuoratePrimaries}
      - {eval_time: 50m, alertname: QuorateMembersSilent}
      - {eval_time: 50m, alertname: QuorateClock}
  - name: no ready server, no primary, unacknowledged rekeys and clock skew
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="ks3"}', values: '0x60'}
      - {series: 'quorate_ready{job="quorate",instance="ks1"}', values: '0x60'}
      - {series: 'quorate_removed{job="quorate",instance="ks1"}', values: '0x60'}
      - {series: 'quorate_primary{job="quorate",instance="ks1"}', values: '0x60'}
      - {series: 'quorate_rekey_datagrams_total{job="quorate",instance="ks1"}', values: '0+1000x60'}
      - {series: 'quorate_rekey_retransmits_total{job="quorate",instance="ks1"}', values: '0+500x60'}
      - {series: 'quorate_clock_ahead_seconds{job="quorate",node="aa",address="10.1.12.2"}', values: '-61x60'}
    alert_rule_test:
      - eval_time: 50m
        alertname: QuorateKeyServerDown
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, instance: ks3}
            exp_annotations:
              summary: "Key server ks3 cannot be scraped"
              description: "Members fail over to the other key servers. If ksd is running, check whether its API certificate or the Prometheus token has expired ('ksctl token list')."
      - eval_time: 50m
        alertname: QuorateNoKeyServerReady
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "No key server is ready"
              description: "Members keep forwarding traffic until their keys expire. Run 'ksctl cluster status' on each server."
      - eval_time: 50m
        alertname: QuoratePrimaries
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "0 key servers are primary; expected one"
              description: "The cluster cannot generate new keys without a primary. Run 'ksctl cluster status'."
      - eval_time: 50m
        alertname: QuorateMembersSilent
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, instance: ks1}
            exp_annotations:
              summary: "Many rekeys from ks1 are not acknowledged"
              description: "Run 'ksctl show crypto gdoi ks members' to see which members missed them."
      - eval_time: 50m
        alertname: QuorateClock
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, node: aa, address: 10.1.12.2}
            exp_annotations:
              summary: "The clock of key server 10.1.12.2 is -61 s off relative to the other key servers"
              description: "Check NTP on that server. Certificate validation and time-based anti-replay require accurate time."
  - name: backups are overdue when no server has a recent one, even if that server has disappeared
    interval: 1m
    input_series:
      - {series: 'quorate_backup_due_timestamp_seconds{job="quorate",instance="ks1"}', values: '600x10'}
      - {series: 'quorate_backup_due_timestamp_seconds{job="quorate",instance="ks2"}', values: '3600x10'}
      - {series: 'quorate_backup_due_timestamp_seconds{job="working",instance="ks1"}', values: '600+60x90'}
      - {series: 'up{job="lab",instance="ks1"}', values: '1x90'}
    alert_rule_test:
      - {eval_time: 59m, alertname: QuorateBackupOverdue}
      - eval_time: 80m
        alertname: QuorateBackupOverdue
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate}
            exp_annotations:
              summary: "No key server has taken a scheduled backup in time"
              description: "Run 'ksctl status' for the cause, and check that the backup timer is enabled."
  - name: a CRL becomes overdue and a member certificate nears expiry
    interval: 1m
    input_series:
      - {series: 'quorate_crl_next_update_timestamp_seconds{job="quorate",instance="ks1"}', values: '1800x90'}
      - {series: 'quorate_member_certificate_expiry_timestamp_seconds{job="quorate",instance="ks1",group="G1"}', values: '86400x90'}
      - {series: 'quorate_member_certificate_expiry_timestamp_seconds{job="quorate",instance="ks1",group="G2"}', values: '8640000x90'}
    alert_rule_test:
      - {eval_time: 29m, alertname: QuorateCRLOverdue}
      - eval_time: 50m
        alertname: QuorateCRLOverdue
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate}
            exp_annotations:
              summary: "A CRL is past its next update, so recent revocations may not be enforced"
              description: "Run 'ksctl show crypto pki trustpoints' to identify it, then check the CA and the CRL timer."
      - eval_time: 70m
        alertname: QuorateMemberCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, group: G1}
            exp_annotations:
              summary: "The certificate chain of a member of group G1 expires within 30 days"
              description: "The KS_GM_CERT_EXPIRES log message names the member. Renew the certificate and make the member re-register."
  - name: a problem that two servers report raises one alert, which names the affected server
    interval: 1m
    input_series:
      - {series: 'quorate_server_problems{job="quorate",instance="a",server="ks3",cause="not-ready",state="failed"}', values: '1x20'}
      - {series: 'quorate_server_problems{job="quorate",instance="b",server="ks3",cause="not-ready",state="failed"}', values: '1x20'}
      - {series: 'quorate_health_problems{job="quorate",instance="a",cause="not-ready",scope="server",state="failed"}', values: '1x20'}
      - {series: 'quorate_health_problems{job="quorate",instance="a",cause="no-key",scope="group",state="failed",group="G1"}', values: '1x20'}
      - {series: 'quorate_server_problems{job="quorate",instance="a",server="ks2",cause="disk-space",state="degraded"}', values: '1x20'}
      - {series: 'quorate_health_problems{job="quorate",instance="a",cause="disk-space",scope="server",state="degraded"}', values: '1x20'}
      - {series: 'quorate_health_problems{job="quorate",instance="a",cause="silent",scope="member",state="failed",group="G1"}', values: '7x20'}
    alert_rule_test:
      - eval_time: 10m
        alertname: QuorateFailure
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate, server: ks3, cause: not-ready, state: failed}
            exp_annotations:
              summary: "Key server ks3 reports a failure: not-ready "
              description: "Run 'ksctl status' for the reason and the remedy."
          - exp_labels: {severity: critical, job: quorate, instance: a, cause: no-key, scope: group, state: failed, group: G1}
            exp_annotations:
              summary: "Key server a reports a failure: no-key G1"
              description: "Run 'ksctl status' for the reason and the remedy."
      - eval_time: 10m
        alertname: QuorateProblem
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, server: ks2, cause: disk-space, state: degraded}
            exp_annotations:
              summary: "Key server ks2 is degraded: disk-space "
              description: "Run 'ksctl status' for the reason and the remedy."
          - exp_labels: {severity: warning, job: quorate, cause: silent, state: failed, group: G1}
            exp_annotations:
              summary: "7 key servers or members are failed: silent G1"
              description: "Run 'ksctl status' for the reason and the remedy. 'ksctl branch list --state attention' lists the affected branches."
  - name: one disk is filling, and another is as full but stable
    interval: 1m
    input_series:
      - {series: 'quorate_disk_free_bytes{job="quorate",instance="ks1"}', values: '3000-10x120'}
      - {series: 'quorate_disk_size_bytes{job="quorate",instance="ks1"}', values: '10000x120'}
      - {series: 'quorate_disk_free_bytes{job="quorate",instance="ks2"}', values: '2000x120'}
      - {series: 'quorate_disk_size_bytes{job="quorate",instance="ks2"}', values: '10000x120'}
    alert_rule_test:
      - eval_time: 100m
        alertname: QuorateDiskFilling
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, instance: ks1}
            exp_annotations:
              summary: "At the current rate, the disk of key server ks1 is full within six hours"
              description: "A server stops when it cannot write. Free some space on the file system of node.data_dir, or enlarge it."
  - name: one rekey in two hours is missed by most of G1 and by a few members of G2
    interval: 1m
    input_series:
      - {series: 'quorate_rekey_datagrams_total{job="quorate",instance="ks1"}', values: '0x30 7000x149'}
      - {series: 'quorate_rekey_retransmits_total{job="quorate",instance="ks1"}', values: '0x30 4000x149'}
      - {series: 'quorate_members{job="quorate",instance="ks1",group="G1"}', values: '1000x180'}
      - {series: 'quorate_members{job="quorate",instance="ks2",group="G1"}', values: '1000x180'}
      - {series: 'quorate_members_silent{job="quorate",instance="ks1",group="G1"}', values: '0x30 900x119 0x29'}
      - {series: 'quorate_members_silent{job="quorate",instance="ks2",group="G1"}', values: '0x30 900x119 0x29'}
      - {series: 'quorate_members{job="quorate",instance="ks1",group="G2"}', values: '1000x180'}
      - {series: 'quorate_members_silent{job="quorate",instance="ks1",group="G2"}', values: '0x30 100x149'}
    alert_rule_test:
      - {eval_time: 30m, alertname: QuorateMembersSilent}
      - eval_time: 41m
        alertname: QuorateMembersSilent
        exp_alerts: &silent
          - exp_labels: {severity: warning, job: quorate, group: G1}
            exp_annotations:
              summary: "Many rekeys of group G1 are not acknowledged"
              description: "Run 'ksctl show crypto gdoi ks members' to see which members missed them."
      - {eval_time: 150m, alertname: QuorateMembersSilent, exp_alerts: *silent}
      - {eval_time: 152m, alertname: QuorateMembersSilent}
  - name: events between two scrapes raise their alerts, but a repeated multicast rekey and a few failed negotiations do not
    interval: 1m
    input_series:
      - {series: 'quorate_phase1_unauthorized_total{job="quorate",instance="ks1"}', values: '0x30 500x59'}
      - {series: 'quorate_phase1_failed_total{job="quorate",instance="ks1"}', values: '0x90'}
      - {series: 'quorate_phase1_unauthorized_total{job="quorate",instance="ks2"}', values: '0x90'}
      - {series: 'quorate_phase1_failed_total{job="quorate",instance="ks2"}', values: '0x30 20x59'}
      - {series: 'quorate_engine_stuck_total{job="quorate",instance="ks1"}', values: '0x30 1x59'}
      - {series: 'quorate_key_remaining_seconds{job="quorate",instance="ks1",group="G1",key="tek"}', values: '1850-60x30 0x59'}
      - {series: 'quorate_key_remaining_seconds{job="quorate",instance="ks1",group="G2",key="tek"}', values: '2520-60x30 7200-60x59'}
      - {series: 'quorate_rekey_datagrams_total{job="quorate",instance="ks1"}', values: '0x30 2 3x58'}
      - {series: 'quorate_rekey_retransmits_total{job="quorate",instance="ks1"}', values: '0x30 1 2x58'}
    promql_expr_test:
      - expr: count by (alertname, instance, group) (max_over_time(ALERTS{alertstate="firing",job="quorate"}[90m]))
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="QuorateRefusedNegotiations",instance="ks1"}', value: 1}
          - {labels: '{alertname="QuorateRekeyEngineStuck",instance="ks1"}', value: 1}
          - {labels: '{alertname="QuorateKeyExpiring",group="G1"}', value: 1}
  - name: failed branches raise one alert, and inactive or third-party ones raise none
    interval: 1m
    input_series:
      - {series: 'quorate_branches{job="quorate",instance="ks1",state="failed"}', values: '0x30 2x29'}
      - {series: 'quorate_branches{job="quorate",instance="ks2",state="failed"}', values: '0x30 2x29'}
      - {series: 'quorate_branches{job="quorate",instance="ks1",state="inactive"}', values: '40x60'}
      - {series: 'quorate_branches{job="quorate",instance="ks1",state="unknown"}', values: '5x60'}
    promql_expr_test:
      - {expr: 'ALERTS{job="quorate"}', eval_time: 30m, exp_samples: []}
    alert_rule_test:
      - eval_time: 33m
        alertname: QuorateBranchFailed
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate}
            exp_annotations:
              summary: "Branches whose traffic is interrupted or unprotected: 2"
              description: "Run 'ksctl branch list --state attention' to list them with their causes."
  - name: the reserve alert counts down without a quorum, and still does when no server answers
    interval: 1m
    input_series:
      - {series: 'quorate_has_quorum{job="quorate",instance="ks1"}', values: '1x9 0x9 stale _x800 1x5'}
      - {series: 'quorate_traffic_stop_timestamp_seconds{job="quorate",instance="ks1",group="G1"}', values: '44400x9 87600x9 stale _x800 130800x5'}
      - {series: 'quorate_traffic_stop_timestamp_seconds{job="quorate",instance="ks1",group="deleted"}', values: '900x3 stale'}
    alert_rule_test:
      - {eval_time: 9m, alertname: QuorateRunningOnReserve}
      - eval_time: 11m
        alertname: QuorateRunningOnReserve
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate}
            exp_annotations:
              summary: "No key server with a quorum answers; traffic between sites stops in 1d 0h 9m 0s"
              description: &on_reserve >-
                Restart or reconnect the key servers, and reboot no branch until then. 'gm-agent status' on a branch shows its own deadline.
      - eval_time: 80m
        alertname: QuorateRunningOnReserve
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate}
            exp_annotations: {summary: "No key server with a quorum answers; traffic between sites stops in 11h 0m 0s", description: *on_reserve}
      - eval_time: 741m
        alertname: QuorateRunningOnReserve
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate}
            exp_annotations: {summary: "No key server with a quorum answers; traffic between sites may have stopped", description: *on_reserve}
      - {eval_time: 823m, alertname: QuorateRunningOnReserve}
  - name: a group that is not renewed raises an alert with most of its reserve left
    interval: 1m
    input_series:
      - {series: 'quorate_has_quorum{job="quorate",instance="ks1"}', values: '1x90'}
      - {series: 'quorate_traffic_stop_timestamp_seconds{job="quorate",instance="ks1",group="G1"}', values: '43800x90'}
      - {series: 'quorate_traffic_stop_timestamp_seconds{job="quorate",instance="ks1",group="G2"}', values: '43800x8 86900x81'}
      - {series: 'quorate_key_reserve_seconds{job="quorate",instance="ks1",group="G1"}', values: '43200x90'}
      - {series: 'quorate_key_reserve_seconds{job="quorate",instance="ks1",group="G2"}', values: '43200x90'}
    alert_rule_test:
      - {eval_time: 80m, alertname: QuorateReserveLow}
      - eval_time: 85m
        alertname: QuorateReserveLow
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate, group: G1}
            exp_annotations:
              summary: "Members of group G1 receive no new keys; their traffic stops in 10h 45m 0s"
              description: "Run 'ksctl status' on the primary."
