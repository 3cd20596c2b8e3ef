// page_tasks.mjs NAMESPACE - daily tasks in the web UI, over HTTPS with the documented roles. NAMESPACE is that of a new branch router.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { assertFitsWidth, browser, check, faults, page, sees, shoot } from './browser.mjs';

const url = 'https://10.1.11.2:8443', branch = '10.1.15.2', site = 'Leeds <b>& Co', acl = '/v1/policy/groups/G1/acl';
const conf = `${process.env.NETLAB_DIR}/gm3.conf`, onBranch = ['netns', 'exec', process.argv[2], `${process.env.NETLAB_BIN}/gm-agent`, '-c', conf];
const press = (name) => page.getByRole('button', { name, exact: true }).click();
const open = (name) => page.getByRole('link', { name, exact: true }).click();
const field = (name) => page.getByLabel(name, { exact: true });
const colleague = (path, method = 'GET', body = undefined) =>
    fetch(`http://127.0.0.1:8480${path}`, { method, headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) });
const read = async (path) => (await colleague(path)).json();
const provisioned = async () => (await read('/v1/branches?limit=1000')).branches.filter((b) => b.status.provisioned);
const dialog = page.locator('dialog'), difference = (kind, within = page.locator('main')) => within.locator(`[data-coverage=${kind}]`);
const entries = async () => (await (await colleague(acl)).json()).entries;

async function signIn(token) {
    await field('Token').fill(token);
    await press('Sign in');
}
async function confirm(button, text) {
    if (text) await dialog.getByLabel(`To confirm, type ${text}`).fill(text);
    await press(button);
    await dialog.waitFor({ state: 'hidden' });
}
async function apply(text) {
    await press('Apply…');
    await confirm('Apply', text);
}
async function editDraft(change) {
    await page.goto(`${url}/#/policy/draft`);
    await page.reload();
    const policy = JSON.parse(await page.locator('#draft').inputValue());
    change(policy);
    await page.locator('#draft').fill(JSON.stringify(policy, null, 2));
}
async function previewCsv(text, ...options) {
    if (!await dialog.isVisible()) await press('Import CSV…');
    await field('CSV file').setInputFiles({ name: 'sites.csv', mimeType: 'text/csv', buffer: Buffer.from(text) });
    for (const option of options) await page.getByLabel(option).check();
    await press('Preview');
}
async function colleagueAddsGroup() {
    const { groups: [first] } = await read('/v1/policy/groups/G1');
    const reply = await colleague('/v1/policy/groups/G2?readmit=true', 'PUT', { ...first, name: 'G2', identity: 2, policy: [{ src: '10.2.0.0/16', dst: '10.2.0.0/16' }] });
    assert.ok(reply.ok, await reply.text());
}
async function colleagueRemoves(subnet) {
    const now = await (await colleague(acl)).json();
    assert.ok((await colleague(`${acl}?confirm=true`, 'PUT', { ...now, entries: now.entries.filter((e) => e.src !== subnet) })).ok);
}

await page.goto(url);
await check('a new ACL entry cannot be applied until it has both addresses', async () => {
    await signIn(process.env.OPERATOR_TOKEN);
    await open('ACL');
    await press('Add entry');
    for (const name of ['Source', 'Destination']) {
        await sees(`Entry 2 needs a ${name.toLowerCase()}`);
        assert.ok(await page.getByRole('button', { name: 'Apply…' }).isDisabled());
        await field(`${name}, entry 2`).pressSequentially('any');
    }
    await difference('starts').getByText('becomes unreachable').waitFor();
    await field('Source, entry 2').fill('');
    await sees('Entry 2 needs a source');
    await field('Source, entry 2').fill('any');
});
await check('an operator edits the ACL in a table', async () => {
    await field('Action, entry 2').selectOption('deny');
    await field('Protocol, entry 2').pressSequentially('tcp');
    await field('Destination port, entry 2').pressSequentially('179');
    await press('Move up, entry 2');
    assert.deepEqual(await Promise.all(['Action', 'Protocol'].map((name) => field(`${name}, entry 2`).inputValue())), ['', '']);
    for (const n of [3, 4]) {
        await press('Add entry');
        await field(`Destination, entry ${n}`).fill('any');
        await field(`Source, entry ${n}`).fill(`172.16.${n}.1/24`);
        await page.locator('[role=status] .bad', { hasText: `172.16.${n}.1` }).waitFor();
        await field(`Source, entry ${n}`).fill(`172.16.${n}.0/24`);
    }
    await difference('one_way').getByText('172.16.4.0/24').first().waitFor();
    await shoot('acl');
    await apply('unencrypted');
    assert.deepEqual((await entries()).map((e) => e.dst_port ?? e.src), [179, '192.168.0.0/16', '172.16.3.0/24', '172.16.4.0/24']);
});
await check('a merge keeps the removal of a subnet by a colleague', async () => {
    await page.reload();
    await press('Add entry');
    await field('Source, entry 5').fill('172.16.5.0/24');
    await field('Destination, entry 5').fill('any');
    await colleagueRemoves('172.16.3.0/24');
    await press('Merge into draft');
    await apply();
    assert.deepEqual((await entries()).slice(2).map((e) => e.src), ['172.16.4.0/24', '172.16.5.0/24']);
});
await check('a conflict is shown, and the user resolves it', async () => {
    await page.reload();
    await field('Destination port, entry 1').fill('22');
    await field('Protocol, entry 3').fill('udp');
    await colleagueRemoves('172.16.4.0/24');
    await page.locator('.conflicts tr', { hasText: /permit udp 172.16.4.0.*Removed/ }).waitFor();
    await shoot('conflict');
    await press('Keep theirs');
    await apply('unencrypted');
    assert.deepEqual((await entries()).map((e) => e.dst_port ?? e.src), [22, '192.168.0.0/16', '172.16.5.0/24']);
});
await check('a mistyped prefix shows what stops being encrypted, and is applied only as confirmed', async () => {
    const before = await entries();
    await field('Destination, entry 2').fill('192.169.0.0/16');
    await difference('stops').getByText(/192\.168\.0\.0\/16 -> 192\.168\.0\.0\/16/).first().waitFor();
    await difference('starts').getByText('192.169.0.0/16').first().waitFor();
    assert.equal(await page.locator('main .good').count(), 0);
    assert.equal((await page.locator('main').textContent()).match(/stops? being encrypted/gi).length, 1);
    await shoot('acl-typo');
    await press('Apply…');
    await difference('stops', dialog).waitFor();
    await press('Apply');
    await dialog.locator('input:invalid').fill('unencrypted');
    await shoot('acl-confirm');
    assert.deepEqual(await entries(), before);
    assert.ok((await colleague('/v1/policy/groups/G1', 'PATCH', { rekey: { retransmit_count: 6 } })).ok);
    await page.waitForResponse((response) => response.url().endsWith(`${acl}?dry_run=true`)); // The draft behind the dialog has moved on.
    await press('Apply');
    await dialog.getByText('Policy revision conflict').waitFor();
    assert.deepEqual(await entries(), before);
    await press('Cancel');
    await apply('unencrypted');
    assert.equal((await entries())[1].dst, '192.169.0.0/16');
});
await check('a long difference expands, and stays expanded', async () => {
    await editDraft(({ groups: [group] }) => group.policy.push(...[1, 3, 5, 7, 9, 11, 13].map((n) => ({ src: `10.${n}.0.0/16`, dst: `10.${n}.0.0/16` }))));
    await difference('starts').locator('summary').click();
    const time = await page.locator('#where').textContent();
    await page.locator('#where').filter({ hasNotText: time }).waitFor();
    assert.equal(await difference('starts').locator('code:visible').count(), await difference('starts').locator('code').count());
});
await check('a difference that is cut short requires confirmation, even if it lists nothing', async () => {
    await page.route('**/v1/policy?dry_run=true', async (route) => route.fulfill({ // This stands for a comparison that exhausts its budget.
        json: { ...await (await route.fetch()).json(), coverage: { loses_protection: true, complete: false, groups: [] } } }), { times: 1 });
    await editDraft(({ groups: [group] }) => { group.tek.lifetime_s = 4000; });
    await press('Apply…');
    await dialog.getByText('Traffic that is not listed may stop being encrypted').waitFor();
    await dialog.getByLabel('To confirm, type unencrypted').waitFor();
    await press('Cancel');
});
await check('the server refuses a loss of protection that the user has not confirmed, and the page names its effects', async () => {
    const { revision } = await read('/v1/policy'), preview = '**/v1/policy?dry_run=true';
    await page.route(preview, async (route) => route.fulfill({ // The page does not ask, because its preview lacks the loss.
        json: { ...await (await route.fetch()).json(), losses: undefined, coverage: { loses_protection: false, complete: true, groups: [] } } }));
    await editDraft(({ groups: [group] }) => group.policy.unshift({ action: 'deny', src: '192.168.77.0/24', dst: 'any' }));
    await press('Apply…');
    await press('Apply');
    await dialog.getByText(/stops being encrypted: ip 192\.168\.77\.0\/24/).first().waitFor();
    await page.unroute(preview);
    await press('Cancel');
    assert.equal((await read('/v1/policy')).revision, revision);
});
await check('a mode change and the deletion of a group require confirmation', async () => {
    await colleagueAddsGroup();
    for (const [mode, kind] of [['receive-only', 'stops'], ['passive', 'cleartext']]) {
        await editDraft(({ groups }) => { groups.find((g) => g.name === 'G1').mode = mode; });
        await press('Apply…');
        await difference(kind, dialog).getByText('G1').waitFor();
        await dialog.getByLabel('To confirm, type unencrypted').waitFor();
        await shoot(mode);
        await press('Cancel');
    }
    await editDraft((policy) => { policy.groups = policy.groups.filter((g) => g.name !== 'G2'); });
    await difference('stops').getByText('10.2.0.0/16').waitFor();
    await apply('unencrypted');
});
await check('starting encryption before the branches are verified requires confirmation', async () => {
    assert.ok((await colleague('/v1/policy/groups/G1?confirm=true', 'PATCH', { mode: 'receive-only' })).ok);
    await editDraft(({ groups: [group] }) => { group.mode = 'passive'; });
    await page.locator('main [data-obstacle]', { hasText: 'group G1: first wait for branch' }).waitFor();
    await apply('unverified');
    assert.equal((await read('/v1/policy')).groups[0].mode, 'passive');
});
await check('a return to the encrypt mode warns that cleartext is dropped', async () => {
    assert.ok((await colleague('/v1/policy/groups/G1?confirm=true', 'PATCH', { mode: 'passive' })).ok);
    await page.goto(`${url}/#/`);
    await page.locator('[data-note=mode]', { hasText: 'cleartext is still accepted' }).waitFor();
    await page.locator('[data-note=rollout-step]', { hasText: 'next step: wait for branch' }).waitFor();
    await editDraft(({ groups: [group] }) => { group.mode = 'encrypt'; });
    await difference('drops').getByText('G1').waitFor();
    await apply();
});
await check('signing out forgets the token', async () => {
    await press('Sign out');
    await field('Token').waitFor();
    assert.equal(await page.evaluate(() => sessionStorage.length), 0);
});

await check('a rollback that loses protection requires confirmation, and only the previewed revision is replaced', async () => {
    await signIn(process.env.OFFICER_TOKEN);
    const { revisions } = await read('/v1/policy/revisions'), target = revisions.findLast((r) => r.author === 'noc').revision - 1;
    await page.goto(`${url}/#/policy/${target}`);
    await press(`Roll back to revision ${target}…`);
    await difference('stops', dialog).getByText('192.169.0.0/16').first().waitFor();
    await colleagueAddsGroup();
    await dialog.locator('input').fill('unencrypted');
    await press('Roll back');
    await dialog.getByText('Policy revision conflict').waitFor();
    await press('Cancel');
    await press(`Roll back to revision ${target}…`);
    await difference('stops', dialog).getByText('in G2').waitFor();
    await shoot('rollback');
    await confirm('Roll back', 'unencrypted');
    assert.deepEqual(await entries(), [{ src: '192.168.0.0/16', dst: '192.168.0.0/16' }]);
});

let agent, command;
await check('a crypto officer adds a branch, and copies the command with and without the clipboard API', async () => {
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
    await page.reload();
    await open('Branches');
    await press('Add branch…');
    await page.getByLabel('WAN address').fill(branch);
    await field('Site name').fill(site);
    await shoot('add-branch');
    const reply = page.waitForResponse('**/enrolments');
    await press('Add branch');
    ({ command } = await (await reply).json());
    assert.equal(await page.locator('.command').textContent(), command);
    const clipboard = await page.evaluateHandle(() => navigator.clipboard);
    for (const api of ['present', 'absent']) {
        await clipboard.evaluate((real) => real.writeText(''));
        if (api === 'absent') await page.evaluate(() => Object.defineProperty(navigator, 'clipboard', { value: undefined }));
        await press('Copy');
        await sees('Copied.');
        assert.equal(await clipboard.evaluate((real) => real.readText()), command);
    }
    await shoot('enrol');
    await press('Close');
});
await check('search finds a branch that has never registered', async () => {
    await field('Find a branch').fill('leeds');
    await page.locator('tbody tr:only-child', { hasText: /Leeds <b>& Co.*Inactive.*not enrolled/ }).waitFor();
    await shoot('search');
});
await check('the copied command enrols the branch', async () => {
    assert.match(command, /^gm-agent enrol .* --start$/);
    execFileSync('ip', [...onBranch, ...command.split(' ').slice(1, -1)]); // --start would use the service manager of the test host.
    writeFileSync(conf, readFileSync(conf, 'utf8').replaceAll(/\/run\/quorate|\/var\/lib\/quorate-gm/g, process.env.NETLAB_DIR));
    agent = spawn('ip', onBranch, { stdio: 'ignore' });
    await page.locator('tbody tr:only-child', { hasText: /Leeds.*Healthy/ }).waitFor();
    await shoot('branches');
    await field('Find a branch').press('Enter');
    await page.locator('dd', { hasText: /^encrypt$/ }).waitFor();
});
await check('editing a branch keeps its registration, and does not overwrite the edit of a colleague', async () => {
    const path = `/v1/branches/${branch}`;
    await open('Branches');
    await press(`Edit ${branch}`);
    await page.getByLabel('Labels, one').fill('north');
    await press('Save');
    await sees('expected KEY=VALUE');
    await page.getByLabel('Labels, one').fill('region = north\nquery=a=b');
    assert.ok((await colleague(path, 'PUT', { ...await read(path), site: 'Leeds Dock' })).ok);
    await press('Save');
    await sees('changed or removed while you were editing');
    await press('Cancel');
    await press(`Edit ${branch}`);
    await page.getByLabel('Labels, one').fill('region = north\nquery=a=b');
    await confirm('Save');
    const saved = await read(path);
    assert.deepEqual([saved.site, saved.labels, saved.status.state], ['Leeds Dock', { query: 'a=b', region: 'north' }, 'registered']);
});
await check('an edit that would disconnect the branch requires confirmation', async () => {
    await press(`Edit ${branch}`);
    await dialog.getByLabel('Credential').selectOption('certificate');
    await press('Save');
    await dialog.getByLabel(`To confirm, type ${branch}`).waitFor();
    await press('Cancel');
    assert.equal((await read(`/v1/branches/${branch}`)).credential, 'enrolment');
});
await page.setViewportSize({ width: 360, height: 740 });
await check('on a phone, the ACL and the branches need no sideways scrolling', async () => {
    await open('ACL');
    await field('Source, entry 1').fill('192.169.0.0/16');
    await difference('stops').waitFor();
    await assertFitsWidth('phone-acl');
    await press('Apply…');
    await assertFitsWidth('phone-confirm');
    await press('Cancel');
    await press('Discard draft');
    await open('Branches');
    await sees('Leeds Dock');
    await assertFitsWidth('phone-branches');
    await press(`Edit ${branch}`);
    await field('Site name').waitFor();
    await assertFitsWidth('phone-edit');
    await press('Cancel');
});
await check('the branch is removed', async () => {
    await press(`Remove ${branch}`);
    await page.locator('dialog input').fill(branch);
    await press('Remove branch');
    await sees('Access is expected to end by');
    await press('Close');
    await field('Find a branch').fill(branch);
    await sees('No branches found');
    await page.getByRole('link', { name: 'Removed' }).click();
    await page.getByRole('group', { name: 'Removed branches' }).getByRole('link', { name: branch }).waitFor();
    assert.equal((await colleague(`/v1/groups/G1/members/${branch}`)).status, 404);
});
agent?.kill();

const csv = `\ufeffBranch list;;\r\n\r\nIdentity;Site;Owner\r\n10.1.15.7;=1+1;\r\n10.1.15.8;"Köln; ""Süd""";\r\nshop7.example.net;York;\r\n${branch};Leeds;\r\n`;
await check('a faulty CSV file is reported by row, and a preview imports nothing', async () => {
    await open('Branches');
    await previewCsv(`${csv}10.1.15.9;"Hull\r\n`);
    await sees('sites.csv: row 8, column 2: a quotation mark is not closed');
    await previewCsv(`${csv}10.1.15.256;Hull\r\n`);
    await sees('Row 8: identity');
    await previewCsv(csv, 'Issue enrolment commands');
    for (const text of ['4 rows: 3 to add, 0 unchanged, 1 skipped', 'Column 3 is skipped', 'Köln; "Süd"']) await sees(text);
    await assertFitsWidth('phone-import');
    assert.deepEqual(await provisioned(), []);
});
await page.setViewportSize({ width: 1280, height: 600 });
await check('the import issues its commands as a file, and does not readmit a removed branch', async () => {
    await shoot('import');
    const held = new Promise((resolve) => page.route('**/enrolments', resolve, { times: 1 }));
    await press('Import');
    const route = await held;
    for (let i = 0; i < 3; i++) await page.keyboard.press('Escape');
    assert.ok(await dialog.getByText('Issuing enrolment commands').isVisible());
    await route.continue();
    const download = page.waitForEvent('download');
    await press('Download 2 enrolment commands');
    assert.equal(readFileSync(await (await download).path(), 'utf8').replaceAll(/gm-agent enrol [^"]* --start/g, 'COMMAND'),
        '\ufeffidentity,group,site,command\r\n10.1.15.7,"G1","\'=1+1","COMMAND"\r\n10.1.15.8,"G1","Köln;\' ""Süd""","COMMAND"\r\n');
    await shoot('imported');
    await press('Close');
    assert.deepEqual((await provisioned()).map((b) => [b.identity, b.site, b.credential]),
        [['10.1.15.7', '=1+1', 'enrolment'], ['10.1.15.8', 'Köln; "Süd"', 'enrolment'], ['shop7.example.net', 'York', 'certificate']]);
});
await check('a removal during an import stands', async () => {
    await previewCsv('identity\n10.1.15.6\n', 'Issue enrolment commands');
    const held = new Promise((resolve) => page.route('**/enrolments', resolve, { times: 1 }));
    await press('Import');
    const route = await held;
    await colleague('/v1/branches/10.1.15.6', 'DELETE');
    await route.continue();
    await sees('10.1.15.6 has been removed');
    await press('Close');
    assert.equal((await colleague('/v1/branches/10.1.15.6')).status, 404);
});
await check('an import replaces a branch only on request', async () => {
    await previewCsv('identity,site\n10.1.15.7,Hull\n');
    await sees('Row 2: the branch exists with other settings');
    await previewCsv('identity,site\n10.1.15.7,Hull\n', 'Replace branches');
    await dialog.getByLabel('To confirm, type replace').fill('replace');
    await press('Import');
    await press('Close');
    await page.locator('tr', { hasText: /10\.1\.15\.7.*Hull/ }).waitFor();
});

await check('the audit log has a result in every row, pages and filters', async () => {
    for (let i = 0; i < 20; i++) await colleague(`/v1/branches/b${i}.example.net`, 'PUT', { credential: 'certificate', groups: ['G1'] });
    const column = (n) => page.locator(`tbody td:nth-child(${n})`).allTextContents();
    await open('Audit');
    await sees('b19.example.net');
    assert.equal((await column(4)).filter((text) => /Requested|Done|Failed|Refused/.test(text)).length, 50);
    const oldest = Number((await column(1)).at(-1));
    await open('Older');
    await page.locator('tbody tr:first-child td:first-child', { hasText: new RegExp(`^${oldest - 1}$`) }).waitFor();
    await field('User').fill('security');
    await page.getByLabel('Result').selectOption('done');
    await field('Request contains').fill('DELETE');
    await press('Filter');
    await page.locator('tbody tr:only-child', { hasText: `DELETE /v1/branches/${branch}` }).waitFor();
    await shoot('audit-filter');
});
await check('no script failed during the daily tasks', () => assert.deepEqual(faults, []));
await browser.close();
