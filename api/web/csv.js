// csv.js - reads and writes the text files that spreadsheets exchange. Reading follows ksctl, and a test compares the two.

/** A file that cannot be read. The message is for the user. */
export class CsvError extends Error {}

/** File types by their first bytes. */
const NOT_TEXT = {
    'PK\x03\x04': 'an office document or another ZIP archive', '\xd0\xcf\x11\xe0': 'an office document', '{\\rtf': 'an RTF document',
    '%PDF': 'a PDF document', '<!DOCTYPE': 'a web page', '<html': 'a web page', '<?xml': 'an XML document', '\x1f\x8b': 'compressed',
    '\xff\xfe\0\0': 'UTF-32 text', '\0\0\xfe\xff': 'UTF-32 text',
};

/**
 * Decodes UTF-8, or UTF-16 with a byte-order mark. Invalid bytes become U+FFFD.
 * @param {Uint8Array} bytes
 */
export function decodeText(bytes) {
    const head = String.fromCharCode(...bytes.subarray(0, 16)), kind = Object.entries(NOT_TEXT).find(([magic]) => head.startsWith(magic));
    if (kind) throw new CsvError(`the file is ${kind[1]}; save it as "CSV UTF-8"`);
    if (/^(([^\0]\0){2}|(\0[^\0]){2})/.test(head)) throw new CsvError('the file is UTF-16 text without a byte-order mark; save it as "CSV UTF-8"');
    const encoding = head.startsWith('\xff\xfe') ? 'utf-16le' : head.startsWith('\xfe\xff') ? 'utf-16be' : 'utf-8';
    return new TextDecoder(encoding).decode(bytes).replace(/\x1a$/, ''); // DOS programs end a file with Ctrl-Z.
}

/**
 * Yields the cells of each row. A quotation mark is literal unless it opens or closes a cell, and spaces around a cell are dropped.
 * @param {string} text @param {string} separator @returns {Generator<string[]>}
 */
export function* readRows(text, separator) {
    const blanks = separator === '\t' ? ' ' : ' \t', end = `[${blanks}]*([${separator}]|\r\n|[\r\n]|$)`;
    const opening = new RegExp(`[${blanks}]*("?)`, 'y'), closing = new RegExp(`""|"${end}`, 'g'), plainEnd = new RegExp(`([${separator}]|\r\n|[\r\n]|$)`, 'g');
    /** @type {string[]} */
    let cells = [];
    for (let at = 0, row = 1; at < text.length || cells.length > 0;) {
        opening.lastIndex = at;
        const quoted = opening.exec(text)?.[1] === '"', start = opening.lastIndex, pattern = quoted ? closing : plainEnd;
        let match;
        pattern.lastIndex = start;
        do match = pattern.exec(text); while (match?.[0] === '""');
        if (!match) throw new CsvError(`row ${row}, column ${cells.length + 1}: a quotation mark is not closed`);
        const cell = text.slice(start, match.index);
        cells.push(quoted ? cell.replaceAll('""', '"') : trim(cell, blanks));
        at = match.index + match[0].length;
        if (match[1] === separator) continue;
        yield cells;
        cells = [];
        row++;
    }
}

/** @param {string} text @param {string} characters */
export function trim(text, characters) {
    let start = 0, end = text.length;
    while (start < end && characters.includes(text[start])) start++;
    while (start < end && characters.includes(text[end - 1])) end--;
    return text.slice(start, end);
}

/** These start with a letter, but an English spreadsheet converts them to a Boolean or a date. */
const SPELLED_VALUE = /^(true$|false$|(jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t|tember)?|oct(ober)?|(nov|dec)(ember)?)[ ./-]?\d)/i;

/**
 * A leading apostrophe stops a spreadsheet from reading a formula, a number or a date, which quotation marks do not.
 * Some locales split a line at semicolons, so the text after one is a cell too.
 * @param {string} text
 */
const textCell = (text) => `"${text.replace(/^(?=\P{L})|[;\t](?= *[^\p{L} ])/gu, "$&'").replace(SPELLED_VALUE, "'$&").replaceAll('"', '""')}"`;

/**
 * The first column is written as it is, so it must hold validated keys. The byte-order mark makes Excel read the file as UTF-8.
 * @param {string[]} headings @param {string[][]} rows
 */
export const writeRows = (headings, rows) =>
    `\ufeff${[headings, ...rows.map(([key, ...texts]) => [key, ...texts.map(textCell)])].map((cells) => `${cells.join(',')}\r\n`).join('')}`;
