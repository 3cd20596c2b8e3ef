// page_tasks.mjs NAMESPACE - daily tasks in the web UI, over HTTPS with the documented roles. NAMESPACE is that of a new branch router.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { browser, check, faults, page, sees, shots } from './browser.mjs';

const url = 'https://10.1.11.2:8443', branch = '10.1.15.2', site = 'Leeds <b>& Co', acl = '/v1/policy/groups/G1/acl';
const conf = `${process.env.NETLAB_DIR}/gm3.conf`, onBranch = ['netns', 'exec', process.argv[2], `${process.env.NETLAB_BIN}/gm-agent`, '-c', conf];
const press = (name) => page.getByRole('button', { name, exact: true }).click();
const open = (name) => page.getByRole('link', { name, exact: true }).click();
const field = (name) => page.getByLabel(name, { exact: true });
const shoot = (name) => page.screenshot({ path: `${shots}/${name}.png`, fullPage: true });
const colleague = (path, method = 'GET', body = undefined) =>
    fetch(`http://127.0.0.1:8480${path}`, { method, headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) });
const entries = async () => (await (await colleague(acl)).json()).entries;

async function signIn(token) {
    await field('Token').fill(token);
    await press('Sign in');
}
async function apply() {
    await press('Apply…');
    await press('Apply');
    await page.locator('dialog').waitFor({ state: 'hidden' });
}
async function colleagueRemoves(subnet) {
    const now = await (await colleague(acl)).json();
    assert.ok((await colleague(acl, 'PUT', { ...now, entries: now.entries.filter((e) => e.src !== subnet) })).ok);
}

await page.goto(url);
await check('an operator edits the ACL in a table', async () => {
    await signIn(process.env.OPERATOR_TOKEN);
    await open('ACL');
    await press('Add entry');
    await field('Action, entry 2').selectOption('deny');
    await field('Protocol, entry 2').pressSequentially('tcp');
    await field('Destination port, entry 2').pressSequentially('179');
    await press('Move up, entry 2');
    assert.deepEqual(await Promise.all(['Action', 'Protocol'].map((name) => field(`${name}, entry 2`).inputValue())), ['', '']);
    for (const n of [3, 4]) {
        await press('Add entry');
        await field(`Source, entry ${n}`).fill(`172.16.${n}.1/24`);
        await page.locator('[role=status] .bad', { hasText: `172.16.${n}.1` }).waitFor();
        await field(`Source, entry ${n}`).fill(`172.16.${n}.0/24`);
    }
    await sees('No registered member loses access');
    await shoot('acl');
    await apply();
    assert.deepEqual((await entries()).map((e) => e.dst_port ?? e.src), [179, '192.168.0.0/16', '172.16.3.0/24', '172.16.4.0/24']);
});
await check('a merge keeps the removal of a subnet by a colleague', async () => {
    await page.reload();
    await press('Add entry');
    await field('Source, entry 5').fill('172.16.5.0/24');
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
    await apply();
    assert.deepEqual((await entries()).map((e) => e.dst_port ?? e.src), [22, '192.168.0.0/16', '172.16.5.0/24']);
});
await check('signing out forgets the token', async () => {
    await press('Sign out');
    await field('Token').waitFor();
    assert.equal(await page.evaluate(() => sessionStorage.length), 0);
});

let agent;
await check('a crypto officer adds a branch, and the displayed command enrols it', async () => {
    await signIn(process.env.OFFICER_TOKEN);
    await open('Branches');
    await press('Add branch…');
    await page.getByLabel('WAN address').fill(branch);
    await field('Site name').fill(site);
    await shoot('add-branch');
    await press('Add branch');
    const [command] = (await page.locator('.command').textContent()).split('\n');
    await shoot('enrol');
    await press('Close');
    execFileSync('ip', [...onBranch, ...command.split(' ').slice(1)]);
    writeFileSync(conf, readFileSync(conf, 'utf8').replaceAll(/\/run\/quorate|\/var\/lib\/quorate-gm/g, process.env.NETLAB_DIR));
    agent = spawn('ip', onBranch, { stdio: 'ignore' });
    await page.locator('tr', { hasText: site }).getByText('Registered', { exact: true }).waitFor();
    await shoot('branches');
    await field('Find a member').fill('leeds');
    await page.locator('tbody tr:only-child', { hasText: /Leeds.*Healthy.*encrypt/ }).waitFor();
});
await check('the branch is removed', async () => {
    await open('Branches');
    await press(`Remove ${branch}`);
    await page.locator('dialog input').fill(branch);
    await press('Remove branch');
    await sees('Access is expected to end by');
    await press('Close');
    await sees('No branches found');
    await page.getByRole('link', { name: 'Removed' }).click();
    await page.locator('tbody tr:only-child', { hasText: branch }).waitFor();
    assert.equal((await colleague(`/v1/groups/G1/members/${branch}`)).status, 404);
});
agent?.kill();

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
