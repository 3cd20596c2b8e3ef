// branch_csv.js - reads a table of branches in the format of "ksctl branch add --csv". The server validates the values.
import { CsvError, decodeText, readRows, trim } from './csv.js';

/** @typedef {{ identity?: string, groups?: string[], site?: string, credential?: string, secret?: string, labels?: Record<string, string> }} BranchInput */
/** @typedef {{ branches: BranchInput[], rows: number[], skippedColumns: number[] }} BranchTable Rows and columns count from 1. */

const COLUMN_MAX = 64, SEPARATORS = [',', ';', '\t', '|'], SPACES = ' \t\r\n\f\v\u00a0', IGNORED = '#';
const HEADINGS = ['identity', 'credential', 'groups', 'site', 'secret'], IP_ADDRESS = /^(\d+(\.\d+){3}|[\da-f]*:[\da-f:.]+)$/i;
/** The aliases of each heading, in lowercase and without spaces and punctuation. They apply only to a file without an "identity" heading. */
const ALIASES = {
    identity: /^(wan|(wan|public|external)?(ip(v[46])?|(ip(v[46])?)?addr(ess)?))$/,
    groups: /^(gdoi|getvpn|vpn)?groups?(names?)?$/,
    site: /^site(name)?$/,
};

/** @param {string} text */
const lowerAscii = (text) => text.replace(/[A-Z]/g, (letter) => letter.toLowerCase());
/** @param {string} cell */
const headingOf = (cell) => lowerAscii(trim(cell, SPACES)).replace(/^group$/, 'groups').replace(/^label: +/, 'label:');
/** @param {number} row @param {number} index @param {string} reason */
const cellError = (row, index, reason) => new CsvError(`row ${row}, column ${index + 1}: ${reason}`);

/** @param {string} heading @param {RegExp} pattern */
const isAlias = (heading, pattern) => pattern.test(heading.replace(/[^a-z\d#:]/g, ''));

/**
 * Renames the alias of each field. If a column has the field's exact name, its aliases remain unknown columns.
 * @param {string[]} headings @param {number} row
 */
function resolveAliases(headings, row) {
    for (const [name, pattern] of Object.entries(ALIASES).filter(([exact]) => !headings.includes(exact))) {
        const [first, second] = [...headings.keys()].filter((i) => isAlias(headings[i], pattern));
        if (second) throw cellError(row, second, `this heading and that of column ${first + 1} both mean "${name}"; give the right column that name`);
        if (first !== undefined) headings[first] = name;
    }
    return headings;
}

/** @param {string[]} headings @param {number} row @param {BranchTable} table */
const columnsOf = (headings, row, table) => headings.map((heading, i) => {
    if (heading === '') return heading;
    if (!HEADINGS.includes(heading) && !heading.startsWith('label:')) {
        if (!heading.startsWith(IGNORED)) table.skippedColumns.push(i + 1);
        return IGNORED;
    }
    if (headings.indexOf(heading) < i) throw cellError(row, i, 'duplicate heading');
    return heading;
});

/** @param {string[]} cells @param {string[]} columns @param {number} row @param {boolean} exact */
function branchOf(cells, columns, row, exact) {
    /** @type {BranchInput} */
    const branch = {};
    cells.forEach((cell, i) => {
        const text = trim(cell, SPACES), column = columns[i];
        if (text === '' || column === IGNORED) return;
        if (!column) throw cellError(row, i, 'the column has no heading; quote a cell that contains the separator');
        if (!exact && column === 'identity' && !IP_ADDRESS.test(text)) {
            throw cellError(row, i, 'expected an IP address; name the column with the WAN addresses or certificate names "identity"');
        }
        if (column === 'secret' && text !== cell) throw cellError(row, i, 'the secret begins or ends with a space');
        if ((column + text).includes('\ufffd')) throw cellError(row, i, 'the text is not UTF-8; save the file as "CSV UTF-8"');
        if (column.startsWith('label:')) branch.labels = { ...branch.labels, [column.slice('label:'.length)]: text };
        else if (column === 'groups') branch.groups = text.split(/[ ,;\t\r\n]+/).filter(Boolean);
        else Object.assign(branch, { [column]: column === 'credential' ? lowerAscii(text) : text });
    });
    return branch;
}

/**
 * Returns null if no row has an identity heading with this separator. Rows above the header are titles.
 * @param {string} text @param {string} separator @param {boolean} exact No aliases apply.
 */
function readTable(text, separator, exact) {
    /** @type {BranchTable} */
    const table = { branches: [], rows: [], skippedColumns: [] };
    let columns = null, row = 0;
    try {
        for (const cells of readRows(text, separator)) {
            row++;
            if (columns) {
                const branch = branchOf(cells, columns, row, exact);
                if (Object.keys(branch).length === 0) continue;
                table.branches.push(branch);
                table.rows.push(row);
            } else {
                const headings = cells.slice(0, COLUMN_MAX).map(headingOf);
                if (!headings.some((heading) => (exact ? heading === 'identity' : isAlias(heading, ALIASES.identity)))) continue;
                columns = headings; // From here on, errors concern the right separator.
                columns = columnsOf(exact ? headings : resolveAliases(headings, row), row, table);
            }
        }
    } catch (error) {
        if (columns) throw error;
    }
    return columns && table;
}

/** @param {BranchInput} branch */
const defaultCredential = ({ identity = '', secret }) => (secret ? 'psk' : IP_ADDRESS.test(identity) ? 'enrolment' : 'certificate');

/**
 * Throws a CsvError that names the place of the first fault.
 * @param {Uint8Array} bytes @returns {BranchTable}
 */
export function readBranches(bytes) {
    const text = decodeText(bytes);
    // An exact "identity" heading is sought first, because a title above it may read "IP address".
    // Aliases are sought with the comma last, because another heading may list "address" between commas.
    for (const [attempt, separator] of [...SEPARATORS, ...[...SEPARATORS].reverse()].entries()) {
        const table = readTable(text, separator, attempt < SEPARATORS.length);
        if (!table) continue;
        if (table.branches.length === 0) throw new CsvError('no branches found below the header row');
        for (const branch of table.branches) branch.credential ??= defaultCredential(branch);
        return table;
    }
    throw new CsvError('no header row found; expected one such as identity,groups,site');
}
