// network.mjs SITE - uses the web UI after network.sh has broken the path from Leeds to SITE.
import assert from 'node:assert/strict';
import { assertFitsWidth, browser, check, faults, page, sees } from './browser.mjs';

const site = process.argv[2], dialog = page.locator('dialog');
const press = (name) => page.getByRole('button', { name, exact: true }).click();
const open = (name) => page.getByRole('link', { name, exact: true }).click();

/** Returns the sites whose rows touch the start and the end of the arrow on the screen. */
const arrowEnds = () => page.locator('.wan .curve').evaluate((curve) => [0, curve.getTotalLength()].map((length) => {
    const { x, y } = curve.getPointAtLength(length).matrixTransform(curve.getScreenCTM());
    return [...document.querySelectorAll('.network li')].find((row) => {
        const { left, right, top, bottom } = row.getBoundingClientRect();
        return x > left - 12 && x < right + 12 && y > top && y < bottom;
    })?.querySelector('a').textContent;
}));

async function assertDrawn(name) {
    for (const [width, columns] of [[390, 1], [1280, 2]]) {
        await page.setViewportSize({ width, height: 900 });
        await page.waitForFunction((n) => document.querySelectorAll('.network > div').length === n, columns);
        await assertFitsWidth(`${name}-${width}`);
        assert.deepEqual(await arrowEnds(), ['Leeds', site]);
    }
}

await page.goto('http://127.0.0.1:8480');
await check("a host's address finds its branch, with its cleartext LAN and its host name as text", async () => {
    await page.getByLabel('Find a branch').fill('10.20.13.10');
    await sees('1 branch matching');
    await sees('Cleartext 10.20.13.0/24');
    await sees('<b>gw1</b>');
    await assertFitsWidth('search');
    await page.keyboard.press('Enter');
    await page.locator('dd', { hasText: '<b>gw1</b>' }).waitFor();
    await page.locator('.paths tbody tr').nth(3).waitFor();
    await assertFitsWidth('branch');
});
await check("a check from the branch's page names the broken direction", async () => {
    await press('Check path…');
    await dialog.getByLabel('To').fill(site);
    await page.keyboard.press('Enter');
    await sees('Shared key: yes');
    assert.match((await dialog.locator('h3 + p').allTextContents()).join('\n'), /^✕ Broken\. Encrypted: yes.*\n✓ Working, up to 1,\d+ bytes/);
    await assertFitsWidth('check');
    await press('Close');
});
await check('the arrow leads from the sender to the receiver, with and without a label', async () => {
    await page.goto('http://127.0.0.1:8480');
    await page.getByRole('img', { name: `From Leeds to ${site}: 1 broken path` }).waitFor();
    assert.deepEqual(await page.locator('.area .name').allTextContents(), ['England', 'France']);
    await assertDrawn('network');
    await page.getByLabel('Group by').press('ArrowUp');
    await page.locator('.network ul').nth(3).waitFor();
    await assertDrawn('ungrouped');
});
await check('the overview has the problem once, with its remedy, and one word for a branch', async () => {
    await page.locator('.cause', { hasText: /Path between two branches is broken.*Remedy: Check the route/ }).waitFor();
    assert.equal(await page.getByText('Path between two branches is broken').count(), 1);
    assert.equal(await page.locator('.paths').count(), 0);
    assert.doesNotMatch((await page.locator('h1, main > :not(:first-child)').allTextContents()).join(' '), /member|router|site/i);
});
await check('neither end of the path is called healthy', async () => {
    for (const name of ['Leeds', site]) await page.locator('.network li', { hasText: new RegExp(`${name}.*1 faulty path`) }).waitFor();
    await open('Branches');
    await page.locator('.branches tr', { hasText: /Leeds.*1 faulty path/ }).getByRole('link').first().click();
    await page.locator('.lead b', { hasText: '1 faulty path' }).waitFor();
    await open('Paths');
    await page.locator('.paths tr', { hasText: /Leeds.*Broken/ }).waitFor();
});
await check('accepting the path ends the alarm', async () => {
    await open('Overview');
    await open('Check or accept this path');
    await press(/^Accept path from 10\.1\.13\.2/);
    await press('Accept');
    await page.getByRole('link', { name: '1 accepted' }).click();
    await page.locator('.paths tr', { hasText: new RegExp(`Leeds.*${site}.*Accepted`) }).waitFor();
    await open('Overview');
    await sees('Key servers and branches are healthy');
    await page.locator('.wan g').waitFor({ state: 'detached' });
});
await check('no script failed', () => assert.deepEqual(faults, []));
await browser.close();
