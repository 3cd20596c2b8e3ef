// browser.mjs - starts Chromium for a web UI test. Screenshots go to the directory in SHOTS.
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';

export const shots = process.env.SHOTS;
const { chromium } = createRequire(`${process.env.NODE_PATH}/`)('playwright-core');
const args = ['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync'];
if (process.getuid() === 0) args.push('--no-sandbox');
export const browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args });
export const page = await browser.newPage({ viewport: { width: 1280, height: 600 }, ignoreHTTPSErrors: true });
export const faults = [];
page.on('pageerror', (error) => faults.push(String(error)));
page.on('console', (line) => line.type() === 'error' && !/Failed to load resource/.test(line.text()) && faults.push(line.text()));
page.setDefaultTimeout(60e3);

export async function check(name, work) {
    try {
        await work();
        console.log(`ok - ${name}`);
    } catch (error) {
        console.log(`NOT OK - ${name}: ${String(error).split('\n').slice(0, 4).join(' ')}`);
        process.exitCode = 1;
        await page.screenshot({ path: `${shots}/failed.png` });
    }
}
export const sees = (text) => page.getByText(text).first().waitFor();
export const shoot = (name) => page.screenshot({ path: `${shots}/${name}.png`, fullPage: true });

/** Fails if reaching a control or reading the dialog would require scrolling sideways. */
export async function assertFitsWidth(name) {
    const outside = await page.evaluate(() => [...document.querySelectorAll('html, dialog[open], .cards .scroll, button, input, select')].filter((element) => {
        const { left, right } = element.getBoundingClientRect();
        return left < 0 || right > innerWidth || !element.matches('input') && element.scrollWidth > element.clientWidth + 1;
    }).map((element) => element.outerHTML.slice(0, 80)));
    await shoot(name);
    assert.deepEqual(outside, []);
}
