// page.mjs URL MEMBERS - somebody looks at the page of a key server, and acts. Prints "ok - ..." or "NOT OK - ..." a line.
import assert from 'node:assert/strict';
import { browser, check, faults, page, sees, shots } from './browser.mjs';

const [, , url, members] = process.argv;
const redButtons = () => page.locator('button:enabled').evaluateAll((all) =>
    all.filter((b) => getComputedStyle(b).color !== getComputedStyle(document.body).color).map((b) => b.textContent));

await page.goto(url);
await check('the page says how it is', () => sees(/No known problems; .* send no status reports/));
await check('it has every key server', async () => {
    await page.locator('section', { hasText: 'Key servers' }).locator('tbody tr').nth(2).waitFor();
});
await check('and all branches', () => sees(`${Number(members).toLocaleString('en')} branches registered`));
await check('it shows the KEK', () => sees(/KEK: aes256, valid until/));
await page.screenshot({ path: `${shots}/overview.png`, fullPage: true });

let answered, again;
await check('a rekey says first whom it hits, and is done only behind a yes', async () => {
    await page.getByRole('button', { name: 'Rekey G1…' }).click();
    await page.getByText(`Sends a new traffic key to ${Number(members).toLocaleString('en')} branches`).waitFor();
    assert.deepEqual(await redButtons(), []);
    await page.getByRole('button', { name: 'Cancel' }).click();
    await page.getByRole('button', { name: 'Rekey G1…' }).click();
    // Both are there while the rekey goes on, and a busy machine may come late: they are looked for from now on.
    answered = page.locator('td > svg.field path.answered').waitFor({ state: 'attached' });
    again = page.getByText('1 retransmitted').waitFor();
    for (const seen of [answered, again]) seen.catch(() => {});
    await page.getByRole('button', { name: /^Rekey [\d,]+ branches$/ }).click();
    await page.locator('dialog').waitFor({ state: 'hidden' });
    await page.locator('[data-operation]', { hasText: 'Rekey, requested' }).waitFor();
});
await check('its members are seen as they answer', async () => {
    await answered;
    await page.locator('.legend', { hasText: 'queued' }).waitFor();
    await page.screenshot({ path: `${shots}/rekey.png`, fullPage: true });
});
await check('who does not answer is asked again, and then is what needs attention', async () => {
    await again;
    await page.locator('.cause', { hasText: 'Rekeys not acknowledged' }).locator('a', { hasText: '10.1.14.2' }).waitFor();
    await page.locator('[data-operation] .warn', { hasText: 'did not acknowledge the rekey' }).waitFor();
    await page.screenshot({ path: `${shots}/silent.png`, fullPage: true });
});

await check('the dead branch has no green tick', async () => {
    await page.locator('.cause').getByRole('link', { name: '10.1.14.2' }).click();
    await page.locator('ol.path li.bad').waitFor();
    assert.equal(await page.locator('main .good').count(), 0);
});

await check('a member is found by a part of its address', async () => {
    await page.goto(`${url}/#/branches`);
    await page.locator('tbody th a').nth(99).waitFor();
    let answer = () => {};
    const held = new Promise((go) => { answer = go; });
    await page.route('**/v1/branches?*', (route) => held.then(() => route.continue()));
    await page.keyboard.press('/');
    await page.keyboard.type('10.1.64.7');
    await page.getByRole('heading', { name: 'Branches matching "10.1.64.7"…' }).waitFor();
    if (await page.locator('tbody th a').count() < 100) throw new Error('the list is gone while the next one is on its way');
    answer();
    await page.locator('.branches:not([aria-busy])').waitFor(); // The links of the previous list are reused for other members.
    await page.locator('tbody th a', { hasText: /^10\.1\.64\.7$/ }).click();
    await page.getByRole('heading', { name: '10.1.64.7', exact: true }).waitFor();
    await page.locator('ol.path li.good', { hasText: 'Rekeyed' }).waitFor();
    await page.screenshot({ path: `${shots}/member.png`, fullPage: true });
});

await check('the dry run of a mistyped prefix names the traffic that stops being encrypted', async () => {
    await page.goto(`${url}/#/acl`);
    await page.getByLabel('Destination, entry 1').fill('192.169.0.0/16');
    await page.locator('[data-coverage=stops]', { hasText: '192.168.0.0/16 -> 192.168.0.0/16' }).waitFor();
    await page.screenshot({ path: `${shots}/policy.png`, fullPage: true });
    await page.getByRole('button', { name: 'Discard draft' }).click();
});
await check('a draft of the policy is tried out while one types, and applied', async () => {
    await page.goto(`${url}/#/policy/draft`);
    const before = Number((await page.locator('h1', { hasText: 'is active' }).textContent()).match(/\d+/)[0]);
    const draft = page.locator('#draft');
    const text = await draft.inputValue();
    await draft.fill(text.replace('"dst": "192.168.0.0/16"', '"dst": "192.168.0.1/16"'));
    await page.locator('[role=status] .bad').waitFor();
    await draft.fill(text.replace(/"lifetime_s": 7200/, '"lifetime_s": 5400'));
    await page.getByText('No registered branch loses access').waitFor();
    assert.deepEqual(await redButtons(), []);
    await page.locator('tr.new mark', { hasText: '5400' }).waitFor();
    await page.screenshot({ path: `${shots}/draft.png`, fullPage: true });
    const ask = () => page.getByRole('button', { name: 'Apply…' }).click();
    const apply = () => page.locator('dialog').getByRole('button', { name: 'Apply', exact: true }).click();
    await ask();
    await page.evaluate(() => fetch('/v1/policy/groups/G1', { // somebody else is faster
        method: 'PATCH', headers: { 'Content-Type': 'application/json' }, body: '{ "rekey": { "retransmit_count": 7 } }' }));
    await apply();
    await page.locator('dialog', { hasText: 'Policy revision conflict' }).getByRole('button', { name: 'Cancel' }).click();
    await page.getByRole('button', { name: 'Merge into draft' }).click();
    await sees('The policy selects the same traffic for encryption as before');
    if (!/"retransmit_count": 7/.test(await draft.inputValue())) throw new Error('it would undo what came meanwhile');
    await ask();
    await apply();
    await page.locator('dialog').waitFor({ state: 'hidden' });
    await page.locator('h1', { hasText: `Policy revision ${before + 2} is active` }).waitFor();
});
await check('undoing the deletion of a key requires typed confirmation', async () => {
    const patch = (key) => page.evaluate((body) => fetch('/v1/policy', { method: 'PATCH', headers: { 'Content-Type': 'application/json' }, body })
        .then((response) => response.json()), JSON.stringify({ psk: { '10.9.0.1': key } }));
    await patch({ secret: 'the key of a stolen router' });
    const { revision } = await patch(null);
    await page.goto(`${url}/#/policy/${revision}`);
    await page.getByRole('button', { name: `Undo revision ${revision}…` }).click();
    await page.locator('dialog', { hasText: 'Restores access: deleted pre-shared key for 10.9.0.1/32' }).locator('input').fill('restore');
    await page.locator('dialog').getByRole('button', { name: 'Undo', exact: true }).click();
    await page.locator('h1', { hasText: `Policy revision ${revision + 1} is active` }).waitFor();
});
await check('events come as they happen', async () => {
    await page.goto(`${url}/#/events`);
    await sees(/POLICY_CHANGED/);
});
await check('the sign-in page causes no warning, and a secondary says where problems are logged', async () => {
    const there = await browser.newPage({ ignoreHTTPSErrors: true }), messages = [];
    there.on('console', (line) => messages.push(line.text()));
    await there.goto('https://10.1.12.2:8443/#/events?only=problems');
    await there.getByLabel('Token').fill(process.env.OPERATOR_TOKEN);
    await there.getByRole('button', { name: 'Sign in' }).click();
    await there.getByText('Only the primary key server logs new problems. Open this page at 10.1.11.2').waitFor();
    assert.deepEqual(messages, []);
    await there.close();
});
await check('the audit tells who did it', async () => {
    await page.goto(`${url}/#/audit`);
    await sees(/hash chain intact/);
    await page.locator('tr', { hasText: 'PUT /v1/policy' }).first().waitFor();
    await page.screenshot({ path: `${shots}/audit.png`, fullPage: true });
});
await check('the problem log has only problems, from the whole buffer of the server', async () => {
    const logged = () => page.locator('.events tr', { hasText: /HEALTH_PROBLEM.*10\.1\.14\.2/ }).first().waitFor();
    await page.goto(url);
    await page.getByRole('link', { name: 'Problem log' }).click();
    await logged();
    for (let i = 0; i < 550; i++) await fetch(`${url}/v1/tokens/absent/revoke`, { method: 'POST' }); // Each logs two messages.
    await page.reload();
    await page.getByRole('link', { name: 'All', exact: true }).click();
    await sees('/v1/tokens/absent/revoke');
    await page.getByRole('link', { name: 'Problems' }).click();
    await logged();
    assert.equal(await page.getByText(/API_AUDIT|Only the primary/).count(), 0);
});
await check('a member is removed, is found among the removed branches, and is admitted again', async () => {
    await page.goto(`${url}/#/branch/10.1.14.2`);
    await page.getByRole('button', { name: 'Remove 10.1.14.2' }).click();
    await page.locator('dialog input').fill('10.1.14.2');
    assert.deepEqual(await redButtons(), ['Remove branch']);
    await page.getByRole('button', { name: 'Remove branch' }).click();
    await page.locator('dialog', { has: page.locator('.warn', { hasText: 'can use the shared key' }) }).getByRole('button', { name: 'Close' }).click();
    await sees('Barred from G1');
    await page.goto(`${url}/#/branches/removed`);
    await page.getByRole('link', { name: '10.1.14.2' }).click();
    await page.getByRole('button', { name: 'Admit to G1…' }).click();
    await page.getByRole('button', { name: 'Admit', exact: true }).click();
    await page.getByText('Barred from G1').waitFor({ state: 'hidden' });
});
await check('from elsewhere one signs in, and a viewer may look alone', async () => {
    const context = await browser.newContext({ ignoreHTTPSErrors: true });
    const there = await context.newPage();
    there.setDefaultTimeout(60e3);
    let wrong = 0;
    there.on('request', (request) => { if (request.headers().authorization === 'Bearer wrong') wrong++; });
    await there.clock.install();
    await there.goto('https://10.1.11.2:8443/');
    await there.getByLabel('Token').fill('wrong');
    assert.equal(await there.locator('#sign-in input:visible').count(), 1);
    await there.getByRole('button', { name: 'Sign in' }).click();
    const refused = there.getByText('The token is invalid');
    await refused.waitFor();
    await there.clock.runFor(10e3);
    if (!await refused.isVisible()) throw new Error('the reason did not stay');
    if (wrong !== 1) throw new Error(`one wrong token was shown ${wrong} times`);
    await there.getByLabel('Token').fill(process.env.VIEWER_TOKEN);
    await there.getByRole('button', { name: 'Sign in' }).click();
    await there.getByText('ada (viewer) at').waitFor();
    if (await there.getByRole('button', { name: 'Rekey G1…' }).isEnabled()) throw new Error('a viewer may rekey');
    if (await there.getByRole('button', { name: 'Check path…' }).isEnabled()) throw new Error('a viewer may check a path');
    await page.evaluate(() => fetch('/v1/tokens/ada/revoke', { method: 'POST' }));
    await there.clock.runFor(30e3);
    await there.getByLabel('Token').waitFor(); // revoked while the page is open
    if (await there.getByText('ada (viewer)').count()) throw new Error('it still names who has no token');
    await context.close();
});
await check('an operator edits and applies the policy', async () => {
    const context = await browser.newContext({ ignoreHTTPSErrors: true });
    const there = await context.newPage();
    there.setDefaultTimeout(60e3);
    await there.goto('https://10.1.11.2:8443/#/policy/draft');
    await there.getByLabel('Token').fill(process.env.OPERATOR_TOKEN);
    await there.getByRole('button', { name: 'Sign in' }).click();
    const draft = there.locator('#draft');
    await draft.fill((await draft.inputValue()).replace('"lifetime_s": 5400', '"lifetime_s": 5000'));
    await there.getByText('No registered branch loses access').waitFor();
    await there.getByRole('button', { name: 'Apply…' }).click();
    await there.locator('dialog').getByRole('button', { name: 'Apply', exact: true }).click();
    await there.locator('dialog').waitFor({ state: 'hidden' });
    const { revisions } = await page.evaluate(async () => (await fetch('/v1/policy/revisions')).json());
    if (revisions[0].author !== 'noc') throw new Error(`the last revision is by ${revisions[0].author}`);
    await context.close();
});
await check('a refusal whose body arrives after signing in does not sign the user out', async () => {
    const context = await browser.newContext({ ignoreHTTPSErrors: true });
    const there = await context.newPage();
    there.setDefaultTimeout(60e3);
    await there.addInitScript(() => {
        globalThis.sessionStorage.setItem('quorate-token', 'expired');
        const { json } = Response.prototype;
        Response.prototype.json = async function () {
            const body = await json.call(this);
            if (this.status === 401 && this.url.endsWith('/v1/cluster')) await new Promise((resolve) => { globalThis.deliver = resolve; });
            return body;
        };
    });
    await there.goto('https://10.1.11.2:8443/');
    await there.waitForFunction(() => globalThis.deliver !== undefined);
    await there.getByLabel('Token').fill(process.env.OPERATOR_TOKEN);
    await there.getByRole('button', { name: 'Sign in' }).click();
    await there.getByText('noc (operator) at').waitFor();
    await there.evaluate(() => globalThis.deliver());
    if (!await there.evaluate(() => globalThis.sessionStorage.length)) throw new Error('the token was discarded');
    await context.close();
});
await check('it fits a narrow window at twice the size of letters', async () => {
    await page.goto(`${url}/#/`);
    await page.setViewportSize({ width: 400, height: 800 });
    await page.locator('h1').waitFor();
    const wide = await page.evaluate(() => document.documentElement.scrollWidth);
    if (wide > 400) throw new Error(`${wide} pixels wide`);
    await page.screenshot({ path: `${shots}/narrow.png` });
    await page.setViewportSize({ width: 1280, height: 900 });
});
console.log('killing a key server');
await check('a key server that is lost is a problem', () => page.locator('.cause', { hasText: 'Key server is unreachable' }).waitFor());
await page.screenshot({ path: `${shots}/lost.png`, fullPage: true });
await check('no script failed', () => { if (faults.length) throw new Error(faults.join('; ')); });
await browser.close();
