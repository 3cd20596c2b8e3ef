// health_page.mjs - prints the headline, the causes and the traffic deadline on the overview page whenever they change, until it is terminated.
import { browser, page, shots } from './browser.mjs';

process.on('SIGTERM', () => browser.close().then(() => process.exit(0)));
await page.exposeFunction('report', async (line) => {
    console.log(line);
    if (shots && line.includes('reply-lost')) await page.screenshot({ path: `${shots}/health.png`, fullPage: true });
});
await page.goto('http://127.0.0.1:8480/');
await page.evaluate(() => {
    let last = '';
    setInterval(() => {
        const line = [document.querySelector('h1').textContent, ...[...document.querySelectorAll('.causes [data-cause]')].map((row) => row.dataset.cause),
            document.querySelector('.outlook')?.textContent].join(' ');
        if (line !== last) window.report(last = line);
    }, 500);
});
