// page_csv.mjs KSCTL DIRECTORY - the web UI and ksctl read generated CSV files alike: both produce the same request, or report the same fault.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';

import { readBranches } from '../../../api/web/branch_csv.js';
import { CsvError, writeRows } from '../../../api/web/csv.js';

const [, , ksctl, directory] = process.argv, FILES = Number(process.env.FILES ?? 80);
let seed = Number(process.env.SEED ?? 1);

const below = (n) => (seed = seed * 48271 % 2147483647) % n;
const pick = (list) => list[below(list.length)];
const rarely = (value) => (below(25) === 0 ? value : '');

const CELLS = {
    identity: ['10.1.13.2', '2001:db8::1', 'shop7.example.net'], Groups: ['G1', 'G1 G2', 'G1, G2;G3', ''], group: ['G2'],
    SITE: ['Leeds', 'Köln', '東京 😀', 'York, Market Street', 'a;b|c\td', '24" rack', '"Quoted" name', '=1+1', 'two\nlines', ''],
    credential: ['PSK', 'certificate', ''], secret: ['a long shared secret', ''], 'Label: Region': ['north', ''], 'label:__proto__': ['x'],
    '#notes': ['opens in May'], owner: ['Finance'], 'LAN IP': ['192.168.1.1'], 'Site name': ['Hull'],
};
const ENCODINGS = [
    (text) => Buffer.from(text), (text) => Buffer.from(`\ufeff${text}`), (text) => Buffer.from(`${text}\x1a`), (text) => Buffer.from(text.replace(/[^\0-\x7f]/g, 'é'), 'latin1'),
    (text) => Buffer.from(`\ufeff${text}`, 'utf16le'), (text) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16(), (text) => Buffer.from(text, 'utf16le'),
];

const spell = (name) => (name === 'identity' ? pick([name, name, 'Address', 'WAN IP']) : name);

function generate() {
    const separator = pick([',', ';', '\t', '|']), newline = pick(['\n', '\r\n', '\r']), columns = Object.keys(CELLS).filter((name) => name !== 'identity' && below(name === 'group' ? 8 : 2) === 0);
    columns.splice(below(columns.length + 1), 0, 'identity');
    const pad = () => pick(['', '', '', '', ' ', rarely('\u00a0')]);
    const quote = (text) => (text.includes(separator) || /^"|\n/.test(text) || below(4) === 0 ? `"${rarely(' ')}${text.replaceAll('"', rarely('"') || '""')}"` : text);
    const line = (cells) => cells.map((text) => pad() + quote(text) + pad()).join(separator);
    const rows = Array.from({ length: rarely('none') ? 0 : 1 + below(4) }, () =>
        (below(8) === 0 ? pick(['', separator.repeat(3)]) : line(columns.map((name) => pick(CELLS[name]))) + rarely(`${separator}surplus`) + rarely(`${separator}"open`)));
    return pick(ENCODINGS)([...pick([[], [], ['Branch list, 2026', ''], [`sep=${separator}`]]), line(columns.map(spell)), ...rows].join(newline) + pick(['', newline]));
}

let request;
const recorder = createServer(async (incoming, reply) => {
    if (incoming.method !== 'GET') request = JSON.parse(Buffer.concat(await incoming.toArray()));
    reply.setHeader('Content-Type', 'application/json').end('{"count": 0, "changes": [], "findings": [], "groups": [{"name": "only"}]}');
}).listen(`${directory}/csv.sock`);

async function readWithKsctl(bytes) {
    const file = `${directory}/table.csv`;
    writeFileSync(file, bytes);
    request = null;
    const messages = await new Promise((resolve) =>
        execFile(ksctl, ['-s', recorder.address(), 'branch', 'add', '--csv', file, '--dry-run'], (_, __, stderr) => resolve(stderr)));
    if (!request) return messages.trim().split('\n').at(-1).replace(`ksctl: ${file}: `, '');
    // ksctl supplies the only group to a file that names none. The web UI has a separate field for that.
    for (const branch of request.branches) if (branch.groups?.[0] === 'only') delete branch.groups;
    return { branches: request.branches, skippedColumns: [...messages.matchAll(/column (\d+) is skipped/g)].map((match) => Number(match[1])) };
}

function readWithUi(bytes) {
    try {
        const { branches, skippedColumns } = readBranches(bytes);
        return { branches, skippedColumns };
    } catch (error) {
        if (error instanceof CsvError) return error.message;
        throw error;
    }
}

// Each of these files has 10.1.13.2 as its identity.
const ALIASED = [...['Address', 'WAN IP', 'IP Address', 'WAN address', 'wan_ip', 'IP-Addr.', 'Public IPv4'].map((name) => `LAN IP;${name}\n192.168.1.1;10.1.13.2`),
    'Address,identity\n1 High Street,10.1.13.2', 'IP address\nidentity\n10.1.13.2', 'Branch;IP;Pre-shared key\nLeeds;10.1.13.2;see the vault',
    'identity,PSK,Group Name,Credentials\n10.1.13.2,see the vault,Retail,none', 'Site;WAN\u00a0IP;Notes (name, address, phone)\nLeeds;10.1.13.2;none'];
const AMBIGUOUS = 'Address,WAN IP\nLeeds,10.1.13.2', NO_IDENTITY = 'Router IP,LAN IP\n192.168.1.1,192.168.1.1', POSTAL = 'Address\nLeeds.West';
for (const text of ALIASED) {
    const read = readBranches(Buffer.from(text)).branches.map(({ identity, credential, groups }) => [identity, credential, groups]);
    assert.deepEqual(read, [['10.1.13.2', 'enrolment', undefined]], text);
}
assert.match(readWithUi(Buffer.from(POSTAL)), /expected an IP address/);
assert.match(readWithUi(Buffer.from(AMBIGUOUS)), /column 2: .* column 1 both mean "identity"/);
assert.match(readWithUi(Buffer.from(NO_IDENTITY)), /no header row/);

const files = [...['', 'PK\x03\x04', 'address,site\n10.1.13.2,Leeds\n', ...ALIASED, AMBIGUOUS, NO_IDENTITY, POSTAL].map((text) => Buffer.from(text)), ...Array.from({ length: FILES }, generate)];
let accepted = 0;
for (const bytes of files) {
    const expected = await readWithKsctl(bytes), actual = readWithUi(bytes);
    // Of two faults in one row, the web UI reports an open quotation mark first, and ksctl the leftmost.
    const fault = (result) => (/not closed$/.test(actual) ? String(result).split(',')[0] : result);
    assert.deepEqual(fault(actual), fault(expected), `${JSON.stringify(bytes.toString('latin1'))}\nweb UI: ${JSON.stringify(actual)}\nksctl:  ${JSON.stringify(expected)}`);
    accepted += typeof expected !== 'string';
}
recorder.close();
assert.ok(accepted - ALIASED.length > FILES / 3 && accepted - ALIASED.length < FILES, `${accepted} of ${FILES} files were accepted`);

const written = (text) => writeRows(['key', 'text'], [['k', text]]).replace('\ufeffkey,text\r\nk,', '');
for (const text of ['=1+1', '+1', '-1', '@A1', ' =A1', '＝A1', '007', '1/2', 'Mar 1', 'SEPT2', 'TRUE']) assert.equal(written(text), `"'${text}"\r\n`);
assert.equal(written('Market 1'), '"Market 1"\r\n');
assert.equal(written('Köln "Süd", 2; b;=A1'), '"Köln ""Süd"", 2; b;\'=A1"\r\n');
