// acl.js - a group's ACL as an editable table.
import { look, problemOf } from './data.js';
import { h, select, table } from './dom.js';
import { asText, draftOf, reviewView } from './draft.js';

/** @typedef {Record<string, string | number | undefined>} Entry */

const COLUMNS = { protocol: 'Protocol', src: 'Source', src_port: 'Source port', dst: 'Destination', dst_port: 'Destination port' };

/** An address is never "any" by omission: while its field is empty, the draft holds an empty string and is incomplete. */
const ADDRESSES = ['src', 'dst'];

/** @param {Entry} e */
const entryText = (e) => [e.action ?? 'permit', e.protocol ?? 'ip', e.src ?? 'any', e.src_port && `port ${e.src_port}`,
    e.dst ?? 'any', e.dst_port && `port ${e.dst_port}`].filter(Boolean).join(' ');

/** @type {Record<string, (entries: Entry[], row: number) => void>} */
const BUTTONS = {
    add: (entries) => entries.push({ src: '', dst: '' }),
    up: (entries, row) => entries.splice(row - 1, 0, ...entries.splice(row, 1)),
    down: (entries, row) => entries.splice(row + 1, 0, ...entries.splice(row, 1)),
    delete: (entries, row) => entries.splice(row, 1),
};

/**
 * Applies a field or a button of the table to the draft.
 * @param {HTMLInputElement | HTMLButtonElement} control
 */
export function editAcl(control) {
    const draft = draftOf(control.closest('[data-acl]')?.getAttribute('data-acl') ?? ''), row = Number(control.dataset.row), value = control.value.trim();
    /** @type {{ entries: Entry[] }} */
    const { entries } = JSON.parse(draft.text);
    if (control instanceof HTMLButtonElement) BUTTONS[control.name](entries, row);
    else if (ADDRESSES.includes(control.name)) entries[row][control.name] = value.toLowerCase() === 'any' ? undefined : value;
    else entries[row][control.name] = /^[1-9]\d{0,4}$/.test(value) ? Number(value) : value || undefined;
    draft.edit(asText({ entries }));
}

/** @param {string} text */
function missingAddress(text) {
    /** @type {Entry[]} */
    const entries = JSON.parse(text).entries, row = entries.findIndex((e) => e.src === '' || e.dst === '');
    return row < 0 ? null : `Entry ${row + 1} needs a ${entries[row].src === '' ? 'source' : 'destination'}: enter a prefix, such as 192.168.0.0/16, or "any".`;
}

/** @param {Entry} entry @param {number} row @param {Entry[]} all */
function entryRow(entry, row, all) {
    const control = (/** @type {string} */ name, /** @type {string} */ label) => ({ name, 'data-row': row, 'aria-label': `${label}, entry ${row + 1}` });
    return h('tr', h('th', { scope: 'row' }, row + 1),
        h('td', select(control('action', 'Action'), { '': 'permit', deny: 'deny' }, String(entry.action ?? ''))),
        Object.entries(COLUMNS).map(([name, label]) => h(`td.${name}`,
            h('input', { ...control(name, label), autocomplete: 'off', autocapitalize: 'none', spellcheck: 'false',
                ...ADDRESSES.includes(name) ? { value: entry[name] ?? 'any', required: true } : { value: entry[name] ?? '', placeholder: 'any' } }))),
        h('td.actions', h('button', { ...control('up', 'Move up'), disabled: row === 0 }, '↑'), ' ',
            h('button', { ...control('down', 'Move down'), disabled: row === all.length - 1 }, '↓'), ' ',
            h('button', control('delete', 'Delete'), 'Delete')));
}

/** @param {import('./types.js').Place} place */
export function aclPage({ path: [, chosen] }) {
    /** @type {import('./types.js').Group[] | undefined} */
    const groups = look('/v1/overview', 10)?.groups;
    if (!groups?.length) return [h('h1', 'ACL'), h('p', groups ? 'No groups are configured.' : problemOf('/v1/overview')?.detail ?? '…')];
    const name = chosen || groups[0].name, draft = draftOf(`/v1/policy/groups/${encodeURIComponent(name)}/acl`), current = draft.refresh();
    draft.missing = missingAddress;
    return [h('h1', `ACL of ${name}`),
        h('p.tabs', groups.map((g) => h('a', { href: `#/acl/${encodeURIComponent(g.name)}`, 'aria-current': g.name === name && 'true' }, g.name))),
        h('p.quiet', 'The first matching entry applies: permit encrypts, and deny passes in cleartext, as does unmatched traffic. Entries are not mirrored.'),
        !current ? h('p', problemOf(draft.path)?.detail ?? '…') : [
            h('div.acl.cards', { 'data-acl': draft.path },
                table('ACL', ['Entry', 'Action', ...Object.values(COLUMNS), 'Edit'], JSON.parse(draft.text).entries.map(entryRow)),
                h('p.buttons', h('button', { name: 'add', 'data-row': 0 }, 'Add entry'))),
            reviewView(draft, current.revision, entryText)]];
}
