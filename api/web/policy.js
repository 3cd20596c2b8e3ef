// policy.js - revisions, what each changed, and a draft with its dry run. Every view of a policy is a difference.
import { look, problemOf } from './data.js';
import { h } from './dom.js';
import { draftOf, reviewView } from './draft.js';
import { diff } from './merge.js';
import { clock, ksctlHint, madeBy } from './words.js';

/** @typedef {import('./types.js').Revision} Revision */

/**
 * In a line that replaces one, only what differs is marked: the eye should find "43200", not the line.
 * @param {string} a @param {string} [b]
 */
function changed(a, b) {
    if (b === undefined) return a;
    const least = Math.min(a.length, b.length);
    let head = 0, tail = 0;
    while (head < least && a[head] === b[head]) head++;
    while (tail < least - head && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
    while (head > 0 && /\w/.test(a[head - 1])) head--; // whole words: 86400, not 864
    while (tail > 0 && /\w/.test(a.at(-tail) ?? '')) tail--;
    return [a.slice(0, head), h('mark', a.slice(head, a.length - tail)), a.slice(a.length - tail)];
}

/**
 * Three lines stay around each change.
 * @param {string} old @param {string} now
 */
function difference(old, now) {
    const lines = diff(old.split('\n'), now.split('\n')), name = { '-': 'gone', '+': 'new', ' ': null };
    if (lines.every((line) => line.sign === ' ')) return h('p', 'No changes.');
    lines.forEach((line, i) => { // a line that went and the one that came in its place know each other
        const next = lines[i + 1];
        if (line.sign === '-' && next?.sign === '+' && lines[i - 1]?.sign !== '-')
            [line.other, next.other] = [next.text, line.text];
    });
    const near = lines.map((_, i) => lines.slice(Math.max(0, i - 3), i + 4).some((line) => line.sign !== ' '));
    return h('table.diff', h('tbody', lines.map((line, i) => near[i] ? h('tr', { class: name[line.sign] },
        h('td.num', line.at), h('td', line.sign), h('td', h('code', changed(line.text, line.other))))
        : near[i - 1] && h('tr', h('td'), h('td'), h('td.quiet', '…')))));
}

function draftView() {
    const draft = draftOf('/v1/policy'), policy = draft.refresh();
    if (!policy) return h('p', problemOf(draft.path)?.detail ?? '…');
    return h('div',
        h('h2', h('label', { for: 'draft' }, 'Draft')),
        h('textarea', { id: 'draft', rows: Math.min(40, draft.text.split('\n').length + 1), spellcheck: 'false', wrap: 'off' }, draft.text),
        reviewView(draft, policy.revision ?? 0, (value) => JSON.stringify(value)),
        h('h2', `Changes from revision ${draft.base}`),
        difference(draft.original, draft.text));
}

/** @param {Revision} revision @param {Revision | undefined} before @param {boolean} isNewest */
function past(revision, before, isNewest) {
    const text = (/** @type {Revision | undefined} */ r) => (r ? look(`/v1/policy/revisions/${r.revision}?as=file`, 3600) : '');
    const [old, now] = [text(before), text(revision)], wrong = problemOf(`/v1/policy/revisions/${revision.revision}?as=file`);
    return h(
        'div',
        h('h2', `Revision ${revision.revision}`, before ? `: changes from revision ${before.revision}` : ''),
        h('p', `${clock(Date.parse(revision.time), Date.now())}, ${madeBy(revision)}.`),
        h('ul', revision.changes.map((line) => h('li', line))),
        typeof old === 'string' && typeof now === 'string' ? difference(old, now)
                                                           : h('p', wrong?.detail ?? '…'),
        before && h('p', h('button', {'data-ask' : 'undo', 'data-on' : revision.revision},
                           `Undo revision ${revision.revision}…`)),
        !isNewest && h('p', h('button', {'data-ask' : 'rollback', 'data-on' : revision.revision},
                              `Roll back to revision ${revision.revision}…`)));
}

/** @param {import('./types.js').Place} place */
export function policyPage({ path: [, id] }) {
    const asked = '/v1/policy/revisions?limit=64';
    /** @type {Revision[] | undefined} */
    const all = look(asked)?.revisions;
    if (!all?.length) return [h('h1', 'Policy'), h('p', problemOf(asked)?.detail ?? (all ? ['No policy is configured. To create one, run ', ksctlHint('policy apply FILE'), '.'] : '…'))];
    const at = Math.max(0, all.findIndex((r) => String(r.revision) === id));
    const item = (/** @type {string | number} */ to, /** @type {boolean} */ current, /** @type {string} */ title, /** @type {import('./dom.js').Child[]} */ ...text) =>
        h('li', h('a', { href: `#/policy/${to}`, 'aria-current': current && 'true' }, h('b', title), ...text));
    return [h('h1', `Policy revision ${all[0].revision} is active`),
        h('div.beside',
            h('ul.revisions',
                item('draft', id === 'draft', 'Draft', h('span', 'Edit and preview changes')),
                all.map((r, i) => item(r.revision, id !== 'draft' && i === at, `Revision ${r.revision}`,
                    h('span', r.changes[0] ?? ''), h('span.quiet', `${clock(Date.parse(r.time), Date.now())}, ${madeBy(r)}`)))),
            id === 'draft' ? draftView() : past(all[at], all[at + 1], at === 0))];
}
