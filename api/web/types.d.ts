// types.d.ts - the API's answers as the page reads them.
export interface Example { identity: string | null; address: string | null; site: string; detail: string; server?: string }
export interface HealthProblem {
    state: string; cause: string; scope: string; summary: string; remedy: string; group: string | null; count: number; since: string | null;
    evidence_age_s: number; network: string | null; examples: Example[];
}
export interface Health {
    state: string; extent?: string | null; servers: { quorum: boolean; failures_tolerated: number; host_failure_tolerated: boolean; list: { node_id: string; name: string; state: string }[] };
    groups: { name: string; traffic_stops_at: string | null; traffic_stops_in_s: number | null; members_cut_off: number; members: Record<string, number>;
        rollout?: { mode: string; sends_cleartext: boolean } }[]; problems: HealthProblem[];
    inactive: HealthProblem[]; branches?: Record<string, number>; paths?: { sites: number; verified: number };
    warnings: { group: string; code: string; text: string }[];
}
export interface Server {
    node_id: string; name: string; role: string; priority: number; address: string; self: boolean; primary: boolean; leader: boolean; connected: boolean;
    advertised: string | null; cluster_endpoint: string; went_back: boolean; heard_ms: number | null; clock_ahead_ms: number | null; link: { rtt_ms: number } | null;
}
export interface Key { spi: string; use: 'next' | 'in-use' | 'ending'; from: string; until: string }
export interface Rekey { seq: number; kind: string; created: string; done: string | null; members: number; acked: number; silent: number }
export interface Cause {
    trouble: string; members: number; since: string | null; network: string | null;
    examples: { identity: string; address: string; detail: string }[];
}
export interface Group {
    name: string; members: number; transform: string; policy_version: number; keys: Key[]; last_rekey: Rekey | null; registered_again: number | null;
    key_servers: Record<string, number>; troubles: Cause[];
}
export interface Overview { now: string; groups: Group[] }
export interface Operation {
    operation: number; group: string | null; what: string; state: string; now: string; asked: string; in_use: string | null; seq: number | null;
    members: number | null; answered: number | null;
}
export interface Barred { identity: string; address: string | null; since: string; by: string }
export interface Push { seq: number | null; members: number; answered: number; states: string }
export interface Member {
    identity: string; identity_type: string; endpoint: string; key_server: string; first_registered: string; last_registered: string;
    rekeys_sent: number; acks: number; missed: number; acked_seq: number[]; registrations: number;
    protocol: 'gdoi' | 'gikev2'; ppk: boolean;
    version: string | null; last_failure: string | null;
    datapath: { state: string; backend: string | null; mode: string | null; why: string | null; since: string } | null;
}
export interface Branch {
    identity: string; credential: 'enrolment' | 'psk' | 'certificate'; groups: string[]; site: string; labels: Record<string, string>;
    status: { state: string; registered_in: string[]; provisioned: boolean; origin: 'provisioned' | 'enrolled' | 'policy'; member: string | null;
        host_name?: string; networks?: Networks; faulty_paths?: number };
    health: { state: string; cause: string | null; summary: string | null; remedy: string | null; reason: string; since: string | null; evidence_age_s: number | null };
    address: string | null; backend: string | null; version: string | null; last_contact: string | null;
}
export interface BranchList { total: number; counts: Record<string, number>; branches: Branch[]; next: string | null }
export interface Networks { encrypted: string[]; partly_encrypted: string[]; cleartext: string[]; omitted: number }
export interface Network {
    label: string; labels: string[]; areas: { node: number; value: string; values: number; counts: Record<string, number> }[];
    branches: { node: number; area: number; identity: string; site: string; host_name: string; state: string; faulty_paths: number }[];
    links: { from: number; to: number; broken: number; limited: number; site_fault: boolean }[];
}
export interface PathSite { branch: string; site: string; network: string }
export interface Path { group: string; from: PathSite; to: PathSite; state: string; largest_packet: number | null; since: string | null; site_fault: boolean }
export interface PathList { total: number; counts: Record<string, number>; paths: Path[] }
export interface PathCheck {
    group: string; ok: boolean | null; summary: string; shared_key: boolean | null; turns: number;
    directions: { from: string; to: string; acl: string; protected: boolean | null; state: string; largest_packet: number | null; detail: string; remedy: string | null }[];
}
export interface Traffic { text: string }
export interface Coverage {
    loses_protection: boolean; complete: boolean;
    groups: { group: string; accepts_cleartext: boolean; drops_cleartext: boolean; stops: Traffic[]; starts: Traffic[]; one_way: Traffic[] }[];
}
export interface Outcome {
    revision: number; count: number; changes: string[]; findings: string[]; restores?: string[]; obstacles?: string[]; coverage: Coverage;
    warnings: { group: string; code: string; text: string }[]; evictions?: { group: string; member: string; registered: boolean; why: string }[];
    members_shut_out: Record<string, number>; rekeys?: { group: string; octets: number; fragments: number; members_unable: number }[];
}
export interface Eviction { group: string; state: string; summary: string; ends: string | null; expected: string | null; cut_off?: { text: string } }
export interface Kek { cipher: string; expires: string; remaining_s: number; renewal_in_s: number | null }
export interface Revision { revision: number; time: string; way: string; author: string; server: string; changes: string[] }
export interface LogEvent { seq: number; time: string; facility: string; name: string; severity: number; line: string }
export interface AuditRecord {
    number: number; time: string; kind: 'asked' | 'done' | 'failed' | 'refused'; about: number | null; who: string | null; role: string; from: string | null;
    what: string; text: string;
}
export interface User { name: string | null; role: string; by_token: boolean }
export interface Problem { status: number; title: string; detail?: string; revision?: number; place?: string; socket?: string }
/** What the address names: #/branch/lyon-003?q=x has the path ['branch', 'lyon-003']. */
export interface Place { path: string[]; query: Record<string, string> }
