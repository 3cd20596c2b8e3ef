// outcome.js - presents the dry run of a policy change, and decides what the user must type to confirm it.
import { h } from './dom.js';
import { branchCount, count, findingsView, many, mark, shortList } from './words.js';

/** @typedef {import('./types.js').Outcome} Outcome */
/** @typedef {import('./types.js').Coverage} Coverage */

/** @type {['stops' | 'one_way' | 'starts', import('./words.js').State, string, string][]} */
const DIFFERENCES = [
    ['stops', 'bad', 'Stops being encrypted', 'Branches no longer protect this traffic.'],
    ['one_way', 'warn', 'Encrypted in one direction only', 'Replies to this traffic are not encrypted.'],
    ['starts', 'warn', 'Starts being encrypted', 'A destination that is not behind a branch becomes unreachable.'],
];

/** @param {Outcome} outcome */
const shutOut = (outcome) => Object.values(outcome.members_shut_out).reduce((sum, n) => sum + n, 0);

/** @param {Coverage} coverage */
const coverageView = ({ groups, complete, loses_protection: losesProtection }) => [
    ...groups.flatMap((g) => DIFFERENCES.filter(([key]) => g[key].length > 0).map(([key, state, title, meaning]) =>
        h('li', { 'data-coverage': key }, mark(state, h('b', `${title} in ${g.group}.`), ` ${meaning}`), shortList(g[key].map(({ text }) => h('code', text)))))),
    ...groups.filter((g) => g.accepts_cleartext).map((g) =>
        h('li', { 'data-coverage': 'cleartext' }, mark('bad', h('b', `Branches in ${g.group} start to accept unencrypted traffic.`)))),
    ...groups.filter((g) => g.drops_cleartext).map((g) =>
        h('li', { 'data-coverage': 'drops' }, mark('warn', h('b', `Branches in ${g.group} start to drop unencrypted traffic that the ACL permits.`),
            ' A branch that does not encrypt yet is cut off.'))),
    !complete && h('li', mark(losesProtection ? 'bad' : 'warn', 'The difference is too large to list completely.',
        losesProtection && ' Traffic that is not listed may stop being encrypted.')),
    complete && groups.length === 0 && h('li', mark('none', 'The policy selects the same traffic for encryption as before.'))];

/**
 * The protection-lost warning is left out, because it only summarizes the coverage.
 * @param {Outcome} outcome
 */
export function outcomeView(outcome) {
    const { coverage, changes, findings, warnings, restores = [], obstacles = [], rekeys = [], evictions = [] } = outcome, out = shutOut(outcome), unlisted = outcome.count - changes.length;
    return h('div.outcome',
        h('ul.plain',
            coverageView(coverage),
            h('li', out > 0 ? mark('bad', h('b', `${branchCount(out)} would lose access.`)) : mark('none', 'No registered branch loses access.'),
                evictions.length > 0 && shortList(evictions.map((e) =>
                    mark('bad', `${e.group} evicts ${e.member}`, !e.registered && ' (an earlier registration that still holds keys)', `: ${e.why}`)))),
            obstacles.map((line) => h('li', { 'data-obstacle': '' }, mark('bad', h('b', 'Not ready to encrypt, so traffic could be lost:'), ` ${line}`))),
            restores.map((line) => h('li', mark('warn', `Restores access: ${line}`))),
            findings.length > 0 && h('li', findingsView(findings)),
            warnings.filter((w) => w.code !== 'protection-lost').map((w) => h('li', mark('warn', `${w.group}: ${w.text}`))),
            rekeys.map((r) => h('li', mark(r.members_unable > 0 ? 'bad' : 'none', `${r.group}: one rekey of ${count(r.octets)} bytes`,
                r.fragments > 1 && ` in ${r.fragments} fragments`, r.members_unable > 0 && `; not supported by ${branchCount(r.members_unable)}`, '.')))),
        h('h3', many(outcome.count, 'change')),
        shortList(unlisted > 0 ? [...changes, `and ${count(unlisted)} more`] : changes));
}

/**
 * The query parameters with which the server accepts the effects that the user has seen and confirmed.
 * @param {Outcome} outcome
 */
export const consentQuery = (outcome) =>
    `&confirm=${outcome.coverage.loses_protection || Boolean(outcome.obstacles)}&readmit=${Boolean(outcome.restores?.length)}`;

/**
 * Returns undefined if a click is enough.
 * @param {Outcome} outcome
 */
export function confirmationText(outcome) {
    const out = shutOut(outcome), access = outcome.restores?.length ? 'restore' : out > 0 && String(out);
    return [access, outcome.coverage.loses_protection && 'unencrypted', outcome.obstacles && 'unverified'].filter(Boolean).join(' ') || undefined;
}
