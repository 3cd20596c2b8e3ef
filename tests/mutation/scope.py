"""The code that is mutated, and the tests that must detect its mutants."""

# Each entry is a glob, optionally followed by a colon and a regular expression for function names.
SOURCES = {
    'access': ['cluster/access/*.c', 'cluster/keys/holders.c'],
    'membership': [
        'cluster/services/membership.c',
        'cluster/services/removal_request.c',
        'cluster/services/removed.c:^(?!.*fence)',
        'cluster/apply/apply_cluster.c:node_remove|withdraw_tokens',
        'cluster/state/ks_node.c:node_remove|serving_voter|withdraw|accept_request',
    ],
    'succession': [
        'server/succession/*.c',
        'cluster/join/fence.c',
        'cluster/services/removed.c:fence',
        'proto/group/lineage.c',
        'gm-agent/member/gm_succession.c',
        'gm-agent/member/learned.c:lineage|replaced|succession',
    ],
}

# Regular expressions for ctest names.
TESTS = {
    'access': r'sim_product_revocation|unit_api_(holders|branch)_test|unit_server_(crl|certificate|withdrawn|pki|deleted_group)_test'
              r'|unit_cluster_(access|bars|certificate|revoke|authorization|holder_record|level3_policy|apply_member|apply_registration'
              r'|apply_enrolment|branch_change|group_change|ks_restore|ks_anchor|ks_departure|policy_propose|policy_undo|policy_outdated)_test',
    'membership': r'sim_product_one_cluster|sim_product_revocation_token_after_removal'
                  r'|unit_cluster_(ks_node|apply_cluster|apply_enrolment|membership|(membership|removed|lost_server|promises)_three)_test',
    'succession': r'sim_product_one_cluster|unit_cluster_(recovery|restore|fence)_test|unit_.*(succession|lineage|outdated_server)_test',
}

# These tests wait on the real clock, so machine load can make them fail.
REAL_TIME = r'_three_test|unit_api_|_recovery_test'

# Faults that are run in addition to the sample: area, file, title, condition and its replacement, in which @ is the condition.
PLANTED = [
    ('access', 'cluster/access/certificate.c', 'a revoked intermediate CA evicts nobody',
     'anchor_revokes(anchor, (struct x509_serial){serials[i].mark, any_key ? 0 : serials[i].issuer})', 'i == 0 && @'),
    ('access', 'cluster/keys/holders.c', 'a replaced certificate is not recorded',
     'is_same_credential(&previous, claim)',
     '@ || (previous.proof == PROOF_CERT && claim->proof == PROOF_CERT && addr_equal(previous.peer, claim->peer))'),
    ('membership', 'cluster/services/membership.c', 'the probe trusts heartbeats',
     'raft_node_matched(c->raft, raft_id) >= index', 'true'),
    ('succession', 'server/succession/succession.c', 'members that the backup does not list can fence a cluster',
     'have_moved(core_state(core), record, true, MIN(MOVED_MIN, record->members))', 'true'),
    ('succession', 'server/succession/succession.c', 'a rehearsal claims to be the successor',
     's != NULL && s->in_service', 's != NULL'),
]
