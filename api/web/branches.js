// branches.js - lists branches, and defines the dialogs that add, enrol and remove one.
import { act, clusterNow, look, problemOf } from './data.js';
import { h, select, table } from './dom.js';
import { memberLink } from './overview.js';
import { addressOf, clock, mark } from './words.js';

/** @typedef {import('./types.js').Branch} Branch */
/** @typedef {import('./ask.js').Question} Question */

const ENROL_SERVER_MAX = 4;
const CREDENTIALS = { enrolment: 'Enrolment token', certificate: 'Certificate', psk: 'Existing pre-shared key' };
/** @type {Record<string, string>} Registration says nothing about health, so these have no sign. */
const STATES = { 'not-enrolled': 'Not enrolled', 'not-registered': 'Not registered', registered: 'Registered', barred: 'Barred' };

/** @param {string} identity */
const pathOf = (identity) => `/v1/branches/${encodeURIComponent(identity)}`;
/** @param {string} group @param {string} member */
const createToken = (group, member) => act('POST', `/v1/groups/${encodeURIComponent(group)}/enrolments`, { member });

/** Enrolment uses the port after the cluster port. */
function serverOptions() {
    /** @type {import('./types.js').Server[]} */
    const servers = look('/v1/cluster')?.nodes ?? [];
    return servers.filter((s) => s.role !== 'witness').slice(0, ENROL_SERVER_MAX)
        .map((s) => `--server ${s.advertised ? addressOf(s.advertised) : s.address}:${Number(s.cluster_endpoint.split(':').at(-1)) + 1}`).join(' ');
}

/** @param {{ findings?: string[] }} result */
const warnings = ({ findings = [] }) => findings.map((text) => h('p', mark('warn', text)));
/** @param {string} time */
const timeOf = (time) => clock(Date.parse(time), clusterNow());

/** @param {{ changes: string[], findings: string[], access_ends: string | null, evictions: unknown[] }} result */
const removalOutcome = (result) => [
    h('p', result.evictions.length === 0 ? 'Access has ended: the branch holds no valid keys.'
        : result.access_ends ? `Access is expected to end by ${timeOf(result.access_ends)}. The Branches page shows the progress.`
            : 'Access ends when the keys have been replaced. The Branches page shows the progress.'),
    warnings(result)];

/** @param {string} identity @param {string} token */
const enrolmentCommand = (identity, token) => [
    h('p', `Install the agent on ${identity} and run this there as root:`),
    h('p', h('code.command', `gm-agent enrol ${serverOptions()} --token ${token}\nsystemctl enable --now gm-agent`)),
    h('p.quiet', 'The token is a secret. It works once, expires in 24 hours and is not shown again.')];

/** @param {FormData} form */
async function addBranch(form) {
    const identity = String(form.get('identity')).trim(), groups = form.getAll('groups').map(String), credential = form.get('credential');
    const added = await act('PUT', pathOf(identity), { credential, groups, site: String(form.get('site')).trim() }, { 'If-None-Match': '*' });
    if (added.body.status === 412) return { ok: false, body: { title: `Branch ${identity} already exists` } };
    if (!added.ok || credential !== 'enrolment') return added;
    return { ok: true, body: { ...added.body, identity, enrolment: await createToken(groups[0], identity) } };
}

/** @type {Record<string, (on: string) => Question>} */
export const BRANCH_ACTS = {
    addBranch() {
        /** @type {import('./types.js').Group[]} */
        const groups = look('/v1/overview')?.groups ?? [];
        return { title: 'Add a branch', button: 'Add branch', says: ['Adding a removed branch readmits it.'], run: addBranch, fields: [
            h('label', 'WAN address, or the name in its certificate', h('input', { name: 'identity', required: true, autocomplete: 'off', spellcheck: 'false' })),
            h('label', 'Site name', h('input', { name: 'site', autocomplete: 'off' })),
            h('label', 'Credential', select({ name: 'credential' }, CREDENTIALS, 'enrolment')),
            h('fieldset', h('legend', 'Groups'), groups.map((g) =>
                h('label', h('input', { type: 'checkbox', name: 'groups', value: g.name, checked: groups.length === 1 }), g.name)))],
        told: ({ identity, enrolment, findings }) => (enrolment || findings.length > 0) && [warnings({ findings }),
            enrolment && (enrolment.ok ? enrolmentCommand(identity, enrolment.body.token)
                : mark('warn', `${identity} was added without a token: ${enrolment.body.detail}. A crypto officer can select Enrol in its row.`))] };
    },
    enrol(on) {
        const [group, identity] = JSON.parse(on);
        return { title: `Enrol ${identity}`, button: 'Create token', says: ['Creates a one-time token with which the branch fetches its own key.'],
            run: () => createToken(group, identity), told: (result) => [warnings(result), enrolmentCommand(identity, result.token)] };
    },
    removeBranch: (identity) => ({ title: `Remove branch ${identity}`, button: 'Remove branch', type: identity, told: removalOutcome,
        run: () => act('DELETE', pathOf(identity)),
        says: ['Revokes its access to all of its groups, and deletes its own key if it has one.',
            'The other members receive new keys without packet loss. Until then, the branch can still decrypt their traffic.',
            'If the router was stolen, also revoke its certificate or replace any shared key.'] }),
};

/** @param {Branch} b */
const branchRow = (b) => h('tr',
    h('th', { scope: 'row' }, b.status.registered_in.length ? memberLink(b.status.registered_in[0], b.identity) : b.identity),
    h('td', b.site), h('td', STATES[b.status.state]), h('td', b.groups.join(', '), !b.status.provisioned && h('span.quiet', ' (from member lists)')),
    h('td', CREDENTIALS[b.credential]),
    h('td.quiet', Object.entries(b.labels).map((label) => label.join('=')).join(', ')),
    h('td.num', b.status.state === 'not-enrolled' && b.groups.length > 0
        && h('button', { 'data-ask': 'enrol', 'data-on': JSON.stringify([b.groups[0], b.identity]), 'aria-label': `Enrol ${b.identity}` }, 'Enrol…'),
    ' ', h('button', { 'data-ask': 'removeBranch', 'data-on': b.identity, 'aria-label': `Remove ${b.identity}` }, 'Remove…')));

/** Lists the groups whose keys a removed router can still use. */
function evictions() {
    /** @type {import('./types.js').Eviction[]} */
    const groups = look('/v1/evictions', 2)?.evictions ?? [];
    return groups.filter((e) => e.state !== 'done').map((e) => h('p', { role: 'status' },
        mark('wait', `Group ${e.group}: ${e.summary}.`, e.ends ? ` Removed routers are expected to lose access by ${timeOf(e.ends)}.` : '')));
}

/** @param {string} cursor */
function removedPage(cursor) {
    const path = `/v1/removed-branches?${new URLSearchParams({ ...cursor && { cursor } })}`;
    /** @type {{ branches?: { identity: string, removed: string, partly_readmitted: boolean }[], next: string | null } | null} */
    const page = look(path);
    return [h('h1', 'Removed branches'), evictions(),
        page?.branches?.length ? table('Removed branches', ['Branch', 'Removed'],
            page.branches.map((b) => h('tr', h('th', { scope: 'row' }, b.identity), h('td', timeOf(b.removed), b.partly_readmitted && ' (admitted to some groups)'))))
            : h('p', problemOf(path)?.detail ?? (page ? 'No branch has been removed.' : '…')),
        h('p.tabs', h('a', { href: '#/branches' }, 'Current branches'),
            page?.next && h('a', { href: `#/branches/removed?${new URLSearchParams({ cursor: page.next })}` }, 'Next page'))];
}

/** @param {import('./types.js').Place} place */
export function branchesPage({ path: [, list], query: { match = '', cursor = '' } }) {
    if (list === 'removed') return removedPage(cursor);
    const path = `/v1/branches?${new URLSearchParams({ ...match && { q: match }, ...cursor && { cursor } })}`;
    /** @type {{ branches?: Branch[], next: string | null } | null} */
    const page = look(path);
    const pageLink = (/** @type {string} */ from, /** @type {string} */ text) => h('a', { href: `#/branches?${new URLSearchParams({ match, cursor: from })}` }, text);
    return [h('h1', 'Branches'), evictions(),
        h('form.filters', h('label', 'Address, site or label', h('input', { name: 'match', value: match })), h('button', 'Filter'),
            h('button', { type: 'button', 'data-ask': 'addBranch', disabled: !look('/v1/overview')?.groups?.length }, 'Add branch…')),
        page?.branches?.length ? table('Branches', ['Branch', 'Site', 'State', 'Groups', 'Credential', 'Labels', ''], page.branches.map(branchRow))
            : h('p', problemOf(path)?.detail ?? (page ? 'No branches found. Members that only the policy admits are listed under Members.' : '…')),
        h('p.tabs', cursor && pageLink('', 'First page'), page?.next && pageLink(page.next, 'Next page'),
            h('a', { href: '#/branches/removed' }, 'Removed'))];
}
