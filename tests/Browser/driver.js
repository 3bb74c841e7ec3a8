// Runs steps in one page of Chromium, for tests/Cluster/Monitoring/Browser.cs. Each line of the input is a
// step's name and arguments in JSON; each line of the output is null, or why the step failed.
import { createInterface } from 'node:readline';
import { chromium } from 'playwright-core';
import * as steps from './steps.js';

const browser = await chromium.launch({
  executablePath: process.argv[2],
  args: ['--disable-gpu', '--disable-quic', '--no-proxy-server'],
});
const context = await browser.newContext({ viewport: steps.desktop, reducedMotion: 'reduce' });
context.setDefaultTimeout(steps.patienceMs);
const page = await context.newPage();

for await (const line of createInterface({ input: process.stdin })) {
  const [name, ...parameters] = JSON.parse(line);
  try {
    await steps[name](page, ...parameters);
    console.log('null');
  } catch (failure) {
    const text = await page.locator('body').innerText().catch(() => 'nothing');
    console.log(JSON.stringify(`${failure.stack}\n${steps.misdeeds.join('\n')}\nThe page says:\n${text.slice(0, 4000)}`));
  }
}

await browser.close();
