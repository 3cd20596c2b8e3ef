// branch_list.mjs ROUTERS - compares the web UI with the file ROUTERS, in which branch_list.sh has recorded what it did to each router.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { assertFitsWidth, browser, check, faults, page, sees, shoot, shots } from './browser.mjs';

const url = 'http://127.0.0.1:8480', routers = JSON.parse(readFileSync(process.argv[2], 'utf8'));
const ofKind = (kind) => routers.filter((r) => r.kind === kind), needy = routers.filter((r) => r.attention);
const open = (name) => page.getByRole('link', { name }).first().click();
const press = (name) => page.getByRole('button', { name, exact: true }).click();
const heading = (name) => page.getByRole('heading', { name, exact: true, level: 1 }).waitFor();
const verdicts = (list) => list.map(({ identity, site, state, cause }) => [identity, site, state, cause].join(' | ')).sort();

/** Returns the rows that follow from an action, once the server has answered. */
async function rowsAfter(action) {
    await page.evaluate(() => {
        globalThis.hasNavigated = false;
        addEventListener('hashchange', () => { globalThis.hasNavigated = true; }, { once: true });
    });
    await action();
    await page.waitForFunction(() => globalThis.hasNavigated);
    return rows();
}
async function rows() {
    await page.locator('.branches:not([aria-busy])').waitFor();
    return page.locator('.branches tbody tr').evaluateAll((all) => all.map((row) => {
        const cell = (label) => row.querySelector(`[data-label="${label}"]`), link = cell('Cause').querySelector('a');
        return { identity: cell('Branch').firstChild.textContent, site: cell('Site').textContent, state: cell('Health').textContent.slice(2).toLowerCase(),
            cause: link && new URLSearchParams(link.hash.split('?')[1]).get('cause'), reason: cell('Cause').querySelector('.quiet')?.textContent,
            backend: cell('Backend').textContent, version: cell('Version').textContent, contact: cell('Last contact').textContent };
    }));
}
const visit = (hash) => rowsAfter(() => page.goto(`${url}/#/${hash}`));
async function shootBoth(name) {
    for (const [width, height] of [[390, 844], [1280, 900]]) {
        await page.setViewportSize({ width, height });
        await assertFitsWidth(`${name}-${width}`);
    }
}

await page.goto(url);
await check('the overview counts the branches by state, and shows the inactive ones without an alarm', async () => {
    await sees('200 in total');
    const counts = await page.locator('.counts a').allTextContents(), inState = (state) => `${routers.filter((r) => r.state === state).length} ${state}`;
    assert.deepEqual(counts, ['200 in total', `${needy.length} need attention`, ...['failed', 'degraded', 'unknown', 'inactive', 'healthy'].map(inState),
        `${ofKind('planned').length} never connected`]);
    const inactive = page.locator('details', { hasText: 'Why branches are inactive' });
    await inactive.locator('summary').click();
    await inactive.getByRole('link', { name: ofKind('planned')[0].identity, exact: true }).waitFor();
    assert.equal(await inactive.locator('.bad, .warn').count(), 0);
    await shootBoth('overview');
    assert.deepEqual(verdicts(await rowsAfter(() => open('never connected'))), verdicts(ofKind('planned')));
});
await check('the overview links to the branches of a problem, and to those whose paths are not verified', async () => {
    await open('Overview');
    assert.deepEqual(verdicts(await rowsAfter(() => page.locator('[data-cause=no-report]').getByRole('link', { name: 'List all 6' }).click())), verdicts(ofKind('dead')));
    await open('Overview');
    const shown = await rowsAfter(() => open(/^Paths verified at \d+ of \d+ sites$/)), listed = await (await fetch(`${url}/v1/branches?paths=unverified`)).json();
    assert.deepEqual(shown.map((r) => r.identity), listed.branches.map((b) => b.identity));
    await heading(`${listed.total} branches`);
    await rowsAfter(() => open('Paths: unverified'));
});
await check('the list has the routers that need attention, each with its reason', async () => {
    await open('Overview');
    const shown = await rowsAfter(() => open('need attention'));
    assert.deepEqual(verdicts(shown), verdicts(needy));
    assert.deepEqual(shown.filter((r) => !r.reason), []);
    assert.deepEqual([...new Set(shown.map((r) => r.state))], ['failed', 'degraded', 'unknown']);
    await heading(`${needy.length} branches`);
    await shootBoth('attention');
    await page.screenshot({ path: `${shots}/branches.png` });
});
await check('two pages have every router once, in each order', async () => {
    await rowsAfter(() => open('All 200'));
    for (const column of ['Branch', 'Site', 'Site']) {
        const first = await rowsAfter(() => page.locator('thead').getByRole('link', { name: column }).click());
        const all = [...first, ...await rowsAfter(() => open('Next page'))], sites = all.map((r) => r.site.toLowerCase()).filter(Boolean);
        assert.deepEqual(verdicts(all), verdicts(routers));
        if (column === 'Site') assert.deepEqual(page.url().includes('sort=-') ? sites.toReversed() : sites, sites.toSorted());
    }
});
await check('a reload keeps the order and the page', async () => {
    const before = await rows();
    await page.reload();
    assert.deepEqual((await rows()).map((r) => r.identity), before.map((r) => r.identity));
    await page.locator('th[aria-sort=descending]', { hasText: 'Site' }).waitFor();
});
await check('a row has the backend, the version and the last contact', async () => {
    const [real] = await visit('branches');
    assert.match([real.identity, real.backend, real.version, real.contact].join(' '), /^10\.1\.14\.2 user \d+\.\d+\.\d+ \d+ s ago$/);
});
await check('a search keeps the state filter', async () => {
    await rowsAfter(() => open('Needs attention'));
    const shown = await rowsAfter(() => page.getByLabel('Find a branch').fill('New York'));
    assert.deepEqual(verdicts(shown), verdicts(needy.filter((r) => r.site.includes('New York'))));
});
await check('a URL filters by group and cause', async () => {
    assert.deepEqual(verdicts(await visit('branches?group=G2&cause=absent')), verdicts(ofKind('dropped')));
});
await check('a filter that the server rejects is explained', async () => {
    await page.goto(`${url}/#/branches?state=fine`);
    await sees('state: expected');
    assert.equal(await page.locator('.branches').count(), 0);
});
await check('every kind of router has a page with its verdict', async () => {
    for (const { identity, site, state, kind } of new Map(routers.map((r) => [r.kind, r])).values()) {
        await page.goto(`${url}/#/branch/${identity}`);
        await heading(site ? `${identity} (${site})` : identity);
        await page.locator('.lead b', { hasText: new RegExp(`^${state}`, 'i') }).waitFor();
        if (kind === 'gm3') await page.locator('.path [aria-current]', { hasText: 'Policy taken' }).waitFor();
        if (kind === 'barred') await sees('Barred from G3');
        if (['gm3', 'dropped', 'planned', 'barred'].includes(kind)) await shootBoth(`branch-${kind}`);
    }
});
await check('a barred router is admitted from its page', async () => {
    await page.goto(`${url}/#/branch/${ofKind('insistent')[0].identity}`);
    await press('Admit to G3…');
    await press('Admit');
    await sees('Registration in G3');
});
await check('editing a router that only the policy admits provisions it', async () => {
    const [{ identity }] = ofKind('unnamed');
    await page.goto(`${url}/#/branch/${identity}`);
    await press(`Edit ${identity}`);
    await page.getByLabel('Site name').fill('Hull');
    await press('Save');
    await heading(`${identity} (Hull)`);
    if (await page.locator('dialog').isVisible()) await press('Close');
});
await check('both Remove buttons open the same dialog and send the same request', async () => {
    const texts = [];
    for (const [hash, { identity }] of [['branches?q=', ofKind('gone')[0]], ['branch/', ofKind('dropped')[0]]]) {
        await page.goto(`${url}/#/${hash}${identity}`);
        await press(`Remove ${identity}`);
        await page.locator('dialog input').fill(identity);
        texts.push((await page.locator('dialog').textContent()).replaceAll(identity, ''));
        await shoot('remove');
        const reply = page.waitForResponse((r) => r.request().method() === 'DELETE' && r.url() === `${url}/v1/branches/${identity}`);
        await press('Remove branch');
        assert.equal((await reply).status(), 200);
        await press('Close');
    }
    assert.equal(texts[0], texts[1]);
    await open('Branches');
    await heading('198 branches');
});
await check('no script failed', () => assert.deepEqual(faults, []));
await browser.close();
