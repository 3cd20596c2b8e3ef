// merge.js - compares lists, and merges two edits of the same JSON document.

/** @typedef {{ sign: ' ' | '-' | '+', text: string, at?: number, other?: string }} Line */
/** @typedef {{ place: string, mine: any, theirs: any }} Conflict */
/** @typedef {(conflict: Conflict) => any} Resolver Returns the value to keep. */

const LINES_MAX = 2000; // The comparison takes quadratic time.

/**
 * The lines of both lists in order: ' ' in both, '-' only in a, '+' only in b.
 * @param {string[]} a @param {string[]} b @returns {Line[]}
 */
export function diff(a, b) {
    let head = 0;
    while (head < a.length && a[head] === b[head]) head++;
    const a2 = a.slice(head), b2 = b.slice(head);
    /** @type {Line[]} */
    const out = a.slice(0, head).map((text, i) => ({ sign: ' ', text, at: i + 1 }));
    if (a2.length > LINES_MAX || b2.length > LINES_MAX)
        return [...out, ...a2.map((text) => /** @type {Line} */ ({ sign: '-', text })),
            ...b2.map((text, i) => /** @type {Line} */ ({ sign: '+', text, at: head + i + 1 }))];
    const common = Array.from({ length: a2.length + 1 }, () => new Uint16Array(b2.length + 1)); // lines in common from i, j on
    for (let i = a2.length - 1; i >= 0; i--)
        for (let j = b2.length - 1; j >= 0; j--)
            common[i][j] = a2[i] === b2[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
    for (let i = 0, j = 0; i < a2.length || j < b2.length;) {
        if (i < a2.length && j < b2.length && a2[i] === b2[j]) { out.push({ sign: ' ', text: a2[i++], at: head + ++j }); }
        else if (i < a2.length && (j === b2.length || common[i + 1][j] >= common[i][j + 1])) { out.push({ sign: '-', text: a2[i++] }); }
        else { out.push({ sign: '+', text: b2[j], at: head + ++j }); }
    }
    return out;
}

/**
 * JSON text that does not depend on the order of keys.
 * @param {any} value
 */
const canonical = (value) => JSON.stringify(value, (_, v) => (v?.constructor === Object ? Object.fromEntries(Object.keys(v).sort().map((key) => [key, v[key]])) : v));
/** @param {any} a @param {any} b */
export const same = (a, b) => canonical(a) === canonical(b);

/**
 * What one side did to a list. added[i] holds the entries that it inserted before entry i of the base.
 * @param {any[]} base @param {any[]} list
 */
function edits(base, list) {
    /** @type {{ removed: boolean[], added: any[][] }} */
    const side = { removed: [], added: [[]] };
    for (const { sign, at = 0 } of diff(base.map(canonical), list.map(canonical))) {
        if (sign === '+') {
            side.added[side.removed.length].push(list[at - 1]);
        } else {
            side.removed.push(sign === '-');
            side.added.push([]);
        }
    }
    return side;
}

/**
 * Merges an ordered list such as an ACL. An entry that one side rewrote and the other rewrote or removed is a conflict.
 * @param {any[]} base @param {any[]} mine @param {any[]} theirs @param {Resolver} resolve @param {string} place
 */
function mergeSequence(base, mine, theirs, resolve, place) {
    const sides = [edits(base, theirs), edits(base, mine)], [inBase, inMine, inTheirs] = [base, mine, theirs].map((list) => new Set(list.map(canonical)));
    const survives = (/** @type {string} */ entry) => !inBase.has(entry) || inMine.has(entry) && inTheirs.has(entry); // Moving an entry does not undo its removal.
    const insertions = (/** @type {number} */ at) => sides.flatMap((side) => side.added[at]).filter((entry) => survives(canonical(entry)));
    const result = [];
    for (let i = 0; i <= base.length; i++) {
        result.push(...insertions(i));
        /** @type {number[]} Adjacent entries that at least one side removed. */
        const run = [];
        while (sides[0].removed[i] || sides[1].removed[i]) run.push(i++);
        const [their, my] = sides.map((side) => run.flatMap((at) => [...side.removed[at] ? [] : [base[at]], ...side.added[at + 1]]));
        const contested = run.some((at) => sides.every((side) => side.removed[at])), added = run.flatMap((at) => insertions(at + 1));
        result.push(...contested && added.length > 0 && !same(my, their) ? resolve({ place: `${place} ${run[0] + 1}`, mine: my, theirs: their }) : added);
        if (i < base.length) result.push(base[i]);
    }
    return [...new Map(result.map((entry) => [canonical(entry), entry])).values()];
}

/**
 * Applies both edits of base. A change by either side is undone only if resolve says so.
 * @param {any} base @param {any} mine @param {any} theirs @param {Resolver} resolve @param {string} [place] @returns {any}
 */
export function merge(base, mine, theirs, resolve, place = '') {
    if (same(mine, base) || same(mine, theirs)) return theirs;
    if (same(theirs, base)) return mine;
    const all = [base, mine, theirs], isList = all.every(Array.isArray);
    if (!isList && !all.every((value) => value?.constructor === Object)) return resolve({ place, mine, theirs });
    const key = ['name', 'peer'].find((name) => isList && all.flat().every((entry) => typeof entry?.[name] === 'string'));
    if (isList && !key) return mergeSequence(base, mine, theirs, resolve, place);
    const [b, m, t] = all.map((value) => new Map(key ? value.map((/** @type {any} */ entry) => [entry[key], entry]) : Object.entries(value)));
    const merged = [...new Set([...t.keys(), ...m.keys()])]
        .map((name) => [name, merge(b.get(name), m.get(name), t.get(name), resolve, `${place} ${name}`.trim())]).filter(([, value]) => value !== undefined);
    return isList ? merged.map(([, value]) => value) : Object.fromEntries(merged);
}
