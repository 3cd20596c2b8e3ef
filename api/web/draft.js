// draft.js - an unapplied edit of a policy resource, with its dry run. It lasts until the browser tab is closed.
import { OPERATORS, act, look, redraw } from './data.js';
import { h } from './dom.js';
import { merge } from './merge.js';
import { consentQuery, outcomeView } from './outcome.js';
import { mark } from './words.js';

const TYPING_PAUSE_MS = 400;

/** @param {any} resource */
export const asText = (resource) => JSON.stringify({ ...resource, revision: undefined }, null, 2);

export class Draft {
    text = '';
    /** The resource at revision `base`, from which the edit began. */
    original = '';
    base = 0;
    /** @type {import('./types.js').Outcome | null} The dry run of `text` at `base`. */
    outcome = null;
    /** @type {import('./types.js').Problem | null} */
    problem = null;
    timer = 0;
    /** @type {(text: string) => string | null} Names what the user must still fill in before a dry run. */
    missing = () => null;

    /** @param {string} path */
    constructor(path) { this.path = path; }

    /** Returns the resource as the server has it. The draft follows it unless both have changed. */
    refresh() {
        const current = look(this.path, 2);
        if (!current || (current.revision ?? 0) < this.base) return current;
        if (this.text === this.original) this.rebase(current, asText(current));
        else if (current.revision > this.base && asText(current) === this.original) this.rebase(current, this.text);
        return current;
    }

    /** @param {any} current @param {string} text */
    rebase(current, text) {
        this.base = current.revision ?? 0;
        this.original = asText(current);
        this.edit(text);
    }

    /** @param {string} text */
    edit(text) {
        /** @type {import('./types.js').User | null} */
        const user = look('/v1/user', 30), denied = user?.by_token && !OPERATORS.includes(user.role); // Each attempt would be audited.
        this.text = text;
        this.outcome = null;
        const reason = denied ? `A dry run requires the operator role; ${user.name} has the ${user.role} role` : this.missing(text);
        this.problem = reason ? { status: 0, title: reason } : null;
        clearTimeout(this.timer);
        if (!reason && text !== this.original) this.timer = setTimeout(() => this.preview(), TYPING_PAUSE_MS);
    }

    /**
     * The server parses the text, because not every browser reports the line of a syntax error.
     * @param {string} query @param {string} text @param {number} base
     */
    send(query, text, base) {
        return act('PUT', this.path + query, text, { 'If-Match': `"${base}"` });
    }

    async preview() {
        const { text, base } = this, { ok, body } = await this.send('?dry_run=true', text, base);
        if (text !== this.text || base !== this.base) return;
        [this.outcome, this.problem] = ok ? [body, null] : [null, body];
        redraw();
    }

    /**
     * Applies exactly what was previewed. The server refuses it if the policy has changed since.
     * @param {string} text @param {number} base @param {import('./types.js').Outcome} outcome
     */
    async apply(text, base, outcome) {
        const answer = await this.send(`?previewed=${base}${consentQuery(outcome)}`, text, base);
        if (answer.ok) Object.assign(this, { original: text, text, base: answer.body.revision, outcome: null });
        return answer;
    }

    /**
     * Merges the server's version into a copy of the draft. Returns null if the draft is not valid JSON.
     * @param {import('./merge.js').Resolver} resolve
     */
    merged(resolve) {
        try {
            return asText(merge(JSON.parse(this.original), JSON.parse(this.text), JSON.parse(asText(look(this.path, 2))), resolve));
        } catch {
            return null;
        }
    }

    /** @param {string} choice "mine" or "theirs" settles conflicts; "discard" abandons the edit. */
    resolve(choice) {
        const current = look(this.path, 2), text = choice === 'discard' ? asText(current) : this.merged((c) => (choice === 'mine' ? c.mine : c.theirs));
        if (text !== null) this.rebase(current, text);
    }
}

/** @type {Map<string, Draft>} */
const drafts = new Map();

/** @param {string} path */
export function draftOf(path) {
    const draft = drafts.get(path) ?? new Draft(path);
    drafts.set(path, draft);
    return draft;
}

/** @param {Draft} draft @param {string} choice @param {string} label */
const resolveButton = (draft, choice, label) => h('button', { 'data-resolve': choice, 'data-on': draft.path }, label);

/** @param {Draft} draft @param {number} revision @param {(value: any) => string} format */
function conflictView(draft, revision, format) {
    /** @type {import('./merge.js').Conflict[]} */
    const conflicts = [];
    const valid = draft.merged((conflict) => { conflicts.push(conflict); return conflict.theirs; }) !== null;
    const cell = (/** @type {any} */ value) => h('td', [value ?? []].flat().length === 0 ? 'Removed' : [value].flat().map((one) => h('div', h('code', format(one)))));
    return h('div', { role: 'status' },
        h('p', mark('warn', `Revision ${revision} was applied while you were editing. `,
            !valid ? 'Correct the JSON to merge it.' : conflicts.length ? 'These changes conflict; all others are merged.' : 'It does not conflict with your changes.')),
        conflicts.length > 0 && h('table.conflicts', h('thead', h('tr', h('th', 'Where'), h('th', 'Your draft'), h('th', `Revision ${revision}`))),
            h('tbody', conflicts.map((c) => h('tr', h('td', c.place), cell(c.mine), cell(c.theirs))))),
        h('p.buttons',
            valid && resolveButton(draft, 'theirs', conflicts.length ? 'Keep theirs' : 'Merge into draft'),
            conflicts.length > 0 && resolveButton(draft, 'mine', 'Keep mine'),
            resolveButton(draft, 'discard', 'Discard draft')));
}

/** @param {Draft} draft */
function dryRun({ problem, outcome }) {
    if (problem)
        return h('p', { role: 'status' }, mark('bad', problem.place && !problem.detail?.startsWith(problem.place) && `${problem.place}: `, problem.detail ?? problem.title));
    if (!outcome) return h('p', { role: 'status' }, mark('wait', 'Checking the draft'));
    return h('div', { role: 'status' }, outcomeView(outcome));
}

/**
 * What to do next with a draft: resolve a conflict, or review the dry run and apply it.
 * @param {Draft} draft @param {number} revision The server's. @param {(value: any) => string} format Shows a conflicting value.
 */
export function reviewView(draft, revision, format) {
    const edited = draft.text !== draft.original;
    if (edited && revision > draft.base) return h('section', h('h2', 'Concurrent change'), conflictView(draft, revision, format));
    return h('section', edited && [h('h2', 'Dry run'), dryRun(draft)],
        h('p.buttons', h('button', { 'data-ask': 'apply', 'data-on': draft.path, disabled: !draft.outcome?.count }, 'Apply…'),
            edited && resolveButton(draft, 'discard', 'Discard draft')));
}
