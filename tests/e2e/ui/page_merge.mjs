// page_merge.mjs - examples and a seeded property test of the web UI's three-way merge.
import assert from 'node:assert/strict';

import { merge } from '../../../api/web/merge.js';

const letters = (base, mine, theirs) => merge([...base], [...mine], [...theirs], (c) => [`(${c.mine.join('')}|${c.theirs.join('')})`]).join('');

assert.equal(letters('abc', 'abcd', 'ac'), 'acd');
assert.equal(letters('abc', 'abcd', 'ab'), 'abd');
assert.equal(letters('abc', 'aBc', 'abC'), 'aBC');
assert.equal(letters('abc', 'aBc', 'ac'), 'a(B|)c');
assert.equal(letters('abc', 'aBc', 'aXc'), 'a(B|X)c');
assert.equal(letters('abc', 'cab', 'ab'), 'ab');
assert.deepEqual(merge([{ name: 'a', n: 1 }, { name: 'b', n: 1 }], [{ name: 'a', n: 1 }, { name: 'b', n: 2 }], [{ name: 'b', n: 1 }], assert.fail), [{ name: 'b', n: 2 }]);
assert.deepEqual(merge({ a: { n: 1 } }, { a: { n: 2 } }, { a: { n: 3 } }, (c) => c.place), { a: { n: 'a n' } });

let state = 1, clean = 0;
const below = (n) => (state = state * 48271 % 2147483647) % n;
function edited(base, side) {
    const list = [...base];
    for (let i = below(3); i >= 0; i--) {
        const taken = list.splice(below(list.length), below(2));
        list.splice(below(list.length + 1), 0, ...[[], taken, [`${side}${i}`]][below(3)]);
    }
    return list;
}
for (let round = 0; round < 3000; round++) {
    const base = [...'abcdef'], mine = edited(base, 'm'), theirs = edited(base, 't'), shown = [];
    const result = merge(base, mine, theirs, (c) => { shown.push(...c.mine, ...c.theirs); return c.theirs; });
    clean += shown.length === 0;
    for (const entry of [...base, ...mine, ...theirs].filter((one) => !shown.includes(one)))
        assert.equal(result.includes(entry), !base.includes(entry) || mine.includes(entry) && theirs.includes(entry), `${entry}: ${mine} + ${theirs} = ${result}`);
}
assert.ok(clean > 2000 && clean < 3000);
