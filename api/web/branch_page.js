// branch_page.js - the page of one router: its verdict, the step at which it is stuck in each group, and what to do.
import { branchButtons, evictionsView } from './branches.js';
import { branchPath, clusterNow, look, lookEvents, problemOf } from './data.js';
import { h } from './dom.js';
import { branchLink, listLink, queryOf } from './links.js';
import { branchPathsView } from './paths.js';
import { CREDENTIALS, branchState, clock, count, labelsText, mark, networksView, span, timesIn } from './words.js';

/** @typedef {import('./types.js').Branch} Branch */
/** @typedef {import('./types.js').Member} Member */

const EVENTS_SHOWN = 12;
/** @type {Record<string, string>} */
const ORIGINS = { provisioned: 'Provisioned', enrolled: 'Enrolled with a token', policy: 'Admitted by the policy' };
/** @type {Record<string, import('./words.js').State>} */
const STEP_SIGNS = { good: 'good', open: 'none', odd: 'warn', fails: 'bad' };

/** @param {string} group */
const groupPath = (group) => `/v1/groups/${encodeURIComponent(group)}`;
/** @param {string | null} time */
const timeOf = (time) => time && clock(Date.parse(time), clusterNow());
/** @param {Record<string, import('./dom.js').Child>} values Empty ones are left out. */
const facts = (values) => h('dl', Object.entries(values).filter(([, value]) => value).map(([name, value]) => [h('dt', name), h('dd', value)]));

/**
 * The groups from which the router is barred, each with a button that admits it.
 * @param {string} identity
 */
function barsView(identity) {
    /** @type {import('./types.js').Group[]} */
    const groups = look('/v1/overview')?.groups ?? [];
    return groups.flatMap(({ name }) => {
        /** @type {import('./types.js').Barred[]} */
        const bars = look(`${groupPath(name)}/barred?${queryOf({ q: identity })}`)?.barred ?? [], bar = bars.find((b) => b.identity === identity);
        return !bar ? [] : h('p.lead', mark('none', `Barred from ${name}`), ` since ${timeOf(bar.since)}`, bar.by && `, by ${bar.by}`, '. ',
            h('button', { 'data-ask': 'admit', 'data-on': JSON.stringify([name, identity]) }, `Admit to ${name}…`));
    });
}

/**
 * The steps of ksctl explain gm, without those about the key servers. They end at the first that fails.
 * @param {string} identity @param {string} group
 */
function stepsView(identity, group) {
    const path = `${branchPath(identity)}/explain?${queryOf({ group })}`, answer = look(path), problem = problemOf(path);
    /** @type {{ step: string, verdict: string, found: string }[]} */
    const steps = answer?.steps ?? [];
    return problem ? h('p', problem.detail) : h('ol.path', steps.slice(steps.findIndex((s) => s.step === 'Reachable')).map(({ step, verdict, found }) =>
        h(`li.${STEP_SIGNS[verdict]}`, { 'aria-current': verdict === 'fails' && 'step' }, mark(STEP_SIGNS[verdict], step), h('span.quiet', timesIn(found)))));
}

/** @param {Branch} b @param {string} group */
function registrationView(b, group) {
    const path = `${groupPath(group)}/members/${encodeURIComponent(b.status.member ?? b.identity)}`;
    /** @type {Member | null} */
    const m = look(path, 2), problem = problemOf(path);
    /** @type {import('./types.js').Health['servers']['list']} */
    const servers = look('/v1/health')?.servers.list ?? [];
    return h('section', h('h2', `Registration in ${group}`), !m || problem ? h('p', problem?.detail ?? '…') : [stepsView(b.identity, group), facts({
        Endpoint: h('code', m.endpoint),
        'Key server': h('code', servers.find((s) => s.node_id === m.key_server)?.name ?? m.key_server.slice(0, 8)),
        Protocol: m.protocol === 'gikev2' ? `G-IKEv2 (experimental)${m.ppk ? ' with PPK' : ''}` : 'GDOI',
        Registrations: `${count(m.registrations)} since ${timeOf(m.first_registered)}`,
        Rekeys: `${count(m.rekeys_sent)} sent, ${count(m.acks)} acknowledged, ${count(m.missed)} missed${m.acks > 0 ? `; last acknowledged seq ${m.acked_seq[0]}` : ''}`,
        Mode: m.datapath?.mode ?? 'not reported',
        'Last failure': m.last_failure ?? 'none',
    })]);
}

/** @param {(string | null)[]} names */
function eventsView(names) {
    const { events } = lookEvents(3);
    const named = (events ?? []).filter((e) => e.line.split(/[\s,:]+/).some((word) => names.includes(word))).slice(-EVENTS_SHOWN).reverse();
    return h('section', h('h2', 'Recent log messages'),
        named.length === 0 && h('p', !events ? '…' : 'No recent messages on this key server. Check the other key servers too.'),
        h('table.events', h('tbody', named.map((e) => h('tr', h('td.num', timeOf(e.time)), h('td', h('code', e.line)))))));
}

/** @param {Branch} b */
function branchView(b) {
    const { state, summary, reason, remedy, since, evidence_age_s: age } = b.health, member = b.status.member ?? b.identity;
    const [sign, heading] = branchState(state, b.status.faulty_paths);
    return [h('div.title', h('h1', b.identity, b.site && ` (${b.site})`), h('p.buttons', branchButtons(b))),
        h('div', evictionsView()),
        h('p.lead', mark(sign, h('b', summary ? `${heading}: ${summary}` : heading)), since && `, since ${timeOf(since)}`,
            sign === 'warn' && state === 'healthy' ? '; see Paths below. ' : `: ${timesIn(reason)}. `,
            b.last_contact && age !== null && h('span.quiet', `The evidence is ${span(age * 1000)} old.`)),
        h('p.lead', remedy),
        h('div', [...new Set([b.identity, member])].map(barsView)),
        h('div.registrations', b.status.registered_in.map((group) => registrationView(b, group))),
        h('div', b.status.networks && branchPathsView(b.identity)),
        h('div.columns',
            h('section', h('h2', 'Details'), facts({
                Groups: h('span', b.groups.map((group, i) => [i > 0 && ', ', listLink({ group }, group)]), b.groups.length === 0 && 'none'),
                Address: b.address && h('code', b.address),
                'Host name': b.status.host_name,
                Networks: b.status.networks && networksView(b.status.networks, Infinity),
                'Registered as': member !== b.identity && member,
                Origin: ORIGINS[b.status.origin],
                Credential: CREDENTIALS[b.credential],
                Labels: labelsText(b.labels),
                Backend: b.backend ?? 'not reported',
                Version: b.version ?? 'not reported',
                'Last contact': timeOf(b.last_contact) ?? 'none recorded',
            })),
            eventsView([b.identity, member, b.address]))];
}

/** @param {import('./types.js').Place} place */
export function branchPage({ path: [, name = ''] }) {
    const path = `/v1/branches?${new URLSearchParams({ name })}`, problem = problemOf(path);
    /** @type {import('./types.js').BranchList | null} */
    const found = look(path);
    if (!found || problem) return [h('h1', name), h('p', problem?.detail ?? '…')];
    if (found.total === 1) return branchView(found.branches[0]);
    if (found.total > 1) return [h('h1', `${count(found.total)} branches match ${name}`), h('ul.plain', found.branches.map((b) => h('li', branchLink(b.identity))))];
    const bars = barsView(name);
    return [h('h1', name), h('div', evictionsView()), bars.length > 0 ? bars : h('p', 'No branch has this name. It has never registered, or not since it was removed.'),
        eventsView([name])];
}
