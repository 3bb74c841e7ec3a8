// What the tests do with the status page. With QUBLK_SCREENSHOTS=DIRECTORY they leave pictures there.
import assert from 'node:assert/strict';
import axe from 'axe-core';

export const patienceMs = 90000;
export const desktop = { width: 1200, height: 800 };
const phone = { width: 360, height: 740 };

/** Requests to other hosts or that could change something, errors of scripts, and breaches of the policy. */
export const misdeeds = [];
let requests = 0;

const row = (page, volume) => page.locator(`.volume[data-volume="${volume}"]`);
const opener = (page, volume) => row(page, volume).locator('.opener');
const focusedText = page => page.evaluate(() => document.activeElement.textContent);
const rowsAre = (page, count) =>
  page.waitForFunction(count => document.querySelectorAll('.volume').length === count, count);

async function refreshed(page) {
  const before = await page.locator('#source').innerText();
  await page.waitForFunction(before => document.getElementById('source').innerText !== before, before);
}

export async function open(page, url) {
  page.context().on('request', request => {
    requests++;
    if (!request.url().startsWith(url) || request.method() !== 'GET') {
      misdeeds.push(`${request.method()} ${request.url()}`);
    }
  });
  page.context().on('weberror', error => misdeeds.push(error.error().stack));
  page.context().on('dialog', dialog => misdeeds.push(`a dialog: ${dialog.message()}`) && dialog.dismiss());
  page.on('console', message => message.text().includes('Content Security Policy') &&
    misdeeds.push(message.text()));
  const reply = await page.goto(url);
  assert.match(reply.headers()['content-security-policy'], /default-src 'none'/);
}

export async function behaved(page) {
  assert.ok(requests > 10, 'the requests were not watched');
  assert.deepEqual(misdeeds, []);
  assert.equal(await page.locator('[style], body script, style, img').count(), 0);
}

/** Waits until the page's first line is this, in the tone of its first word. */
export async function begins(page, line) {
  const tone = line.split(':')[0].toLowerCase().replace('healthy', 'good');
  await page.waitForFunction(([line, tone]) => document.body.innerText.trim().split('\n')[0] === line &&
    document.querySelector(`.health.${tone}`), [line, tone], { polling: 100 });
}

/** Waits until the forecast gives this answer. */
export async function answers(page, answer) {
  await page.waitForFunction(line => document.querySelector('#answer h2')?.textContent.trim() === line,
    `Any one node may be lost: ${answer}`, { polling: 100 });
}

export async function hasNothingRed(page) {
  assert.equal(await page.locator('.critical').count(), 0);
}

/** Clicks a column's title, and waits for the volume that must then come first. */
export async function sorts(page, column, direction, first) {
  await page.locator('table.volumes thead').getByRole('button', { name: column }).click();
  await shows(page, `th[aria-sort=${direction}]`, column);
  await shows(page, '.volume:first-of-type .opener', first);
}

export async function clicks(page, name) {
  await page.getByRole('button', { name, exact: true }).click();
}

export async function copies(page, line) {
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  await page.getByRole('button', { name: `Copy: ${line}`, exact: true }).first().click();
  assert.equal(await page.evaluate(() => navigator.clipboard.readText()), line);
}

/** The requests are in the audit log, and not among the events. */
export async function keepsRequestsApart(page) {
  await shows(page, '#request-list', 'POST /v1/');
  assert.doesNotMatch(await page.locator('#event-list').innerText(), /POST \/v1\//);
}

export async function shows(page, selector, text) {
  await page.locator(selector).filter({ hasText: text }).first().waitFor();
}

export async function opensVolume(page, volume) {
  await page.locator(`.volume[data-volume=${volume}] .opener`).click();
}

export async function picture(page, name) {
  if (process.env.QUBLK_SCREENSHOTS) {
    const path = `${process.env.QUBLK_SCREENSHOTS}/${name}.png`;
    await page.screenshot({ path, fullPage: true, caret: 'initial' });
  }
}

/** In light and dark, and on a phone: no violation of axe's rules, and nothing to scroll sideways. */
export async function looksRight(page, name) {
  await page.evaluate(`globalThis.axe || (() => { ${axe.source} }).call(globalThis)`);
  for (const [form, size, colorScheme] of [
    ['phone', phone, 'light'], ['dark', desktop, 'dark'], ['light', desktop, 'light'],
  ]) {
    await page.setViewportSize(size);
    await page.emulateMedia({ colorScheme });
    await picture(page, `${name}-${form}`);
    const seen = await page.evaluate(async () => ({
      width: document.documentElement.scrollWidth,
      isDark: Number(getComputedStyle(document.body).backgroundColor.match(/\d+/)[0]) < 128,
      violations: (await axe.run({ preload: false, resultTypes: ['violations'] })).violations.map(
        ({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`),
    }));
    assert.deepEqual({ form, ...seen }, { form, width: size.width, isDark: form === 'dark', violations: [] });
  }
}

/** The markup is in a request, and is typed into the filter. */
export async function showsAsText(page, markup) {
  await page.locator('[data-action=requests]').click();
  await shows(page, '#request-list', markup);
  await page.locator('#filter').fill(markup);
  await shows(page, '#volume-list', 'No volume matches');
  assert.equal(await page.locator('img').count(), 0);
  await page.getByRole('button', { name: 'Clear the filter' }).click();
  await page.locator('[data-action=requests]').click();
}

/** Waits for the plots of a volume: each has a peak and a line above the axis, or none has a peak. */
export async function plots(page, volume, state) {
  await page.locator('#plotted').selectOption(volume);
  await page.waitForFunction(isBusy => {
    const peaks = [...document.querySelectorAll('#plots tbody td:last-child')].map(cell => cell.textContent);
    const lines = [...document.querySelectorAll('#plots path.series-0:not(.dots)')];
    const isDrawn = line => / (?!100\.0)\d/.test(line.getAttribute('d'));
    return peaks.length === 5 && lines[2].getAttribute('d') &&
      peaks.every(peak => (peak !== '–') === isBusy) &&
      lines.every(line => isDrawn(line) === isBusy);
  }, state === 'busy', { polling: 100 });
}

export async function opensReport(page, scenario, reason) {
  const drill = page.locator('#drill-list li').filter({ hasText: scenario });
  await drill.filter({ hasText: 'pass' }).waitFor();
  const report = await page.context().newPage();
  const reply = await report.goto(await drill.getByRole('link').evaluate(link => link.href));
  assert.match(reply.headers()['content-security-policy'], /^sandbox; default-src 'none'/);
  assert.match(await report.locator('h1').innerText(), new RegExp(`^PASS: ${scenario}`));
  assert.ok((await report.locator('main').innerText()).includes(reason));
  assert.deepEqual(
    await report.evaluate(() => [origin, getComputedStyle(document.body).maxWidth]), ['null', '960px']);
  await report.close();
}

let guest;

/** Opens a second page, over TLS, with the login in its address. */
export async function logsIn(page, url) {
  guest = await page.context().browser().newPage({ ignoreHTTPSErrors: true });
  guest.setDefaultTimeout(patienceMs);
  await guest.goto(url);
  await answers(guest, 'yes');
  await guest.locator('#filter').fill('logs');
  await rowsAre(guest, 1);
}

export async function isLoggedOut() {
  await begins(guest, 'Unknown: the login has ended');
  await guest.getByRole('link', { name: 'Log in again' }).waitFor();
  await guest.close();
}

export async function worksByKeyboard(page) {
  const { keyboard } = page;
  const tabTo = async selector => {
    const isThere = () => page.evaluate(one => document.activeElement.matches(one), selector);
    for (let presses = 0; !await isThere(); presses++) {
      assert.ok(presses < 60, `Tab does not reach ${selector}`);
      await keyboard.press('Tab');
    }
    assert.equal(await page.evaluate(() => getComputedStyle(document.activeElement).outlineStyle), 'solid');
  };
  await page.locator('h1').click();
  await tabTo('#filter');
  await keyboard.type('d');
  await rowsAre(page, 1);
  await tabTo('.opener');
  await keyboard.press('Enter');
  await shows(page, '.details', 'Write quorum');
  await refreshed(page);
  assert.equal(await focusedText(page), 'db');
  await tabTo('[data-action=plot]');
  await keyboard.press('Space');
  assert.equal(await page.locator('#plotted').inputValue(), 'db');
  await page.waitForFunction(() => document.querySelector('#plots path.series-1[d^=M]'));
  await keyboard.press('ArrowLeft');
  assert.match(await page.locator('#plots th').first().innerText(), /\d\d:\d\d:\d\d$/);
  assert.match(page.url(), /\?filter=d&plot=db$/);
  await keyboard.press('Shift+Tab');
  await keyboard.press('Shift+Tab');
  await keyboard.press('Home');
  await keyboard.press('Shift+Tab');
  assert.equal(await focusedText(page), 'Clear the filter');
  await keyboard.press('Enter');
  await rowsAre(page, 3);
  await opener(page, 'db').press('Enter');
  await page.locator('#span').selectOption('10');
}

/** Waits until the replica's bar has grown, and its text has changed with it. */
export async function resyncMoves(page, volume, node) {
  const place = `.volume[data-volume="${volume}"] .missing[data-node="${node}"]`;
  const next = async before => (await page.waitForFunction(([place, before]) => {
    const [value, text] =
      [document.querySelector(`${place} progress`)?.value, document.querySelector(place)?.innerText];
    return value > before.value && /[\d.]+\s\w+\smissing/.test(text) && text !== before.text &&
      { value, text };
  }, [place, before], { polling: 50 })).jsonValue();
  await next(await next({ value: -1 }));
  await picture(page, 'resync');
}

export async function findsAmongMany(page) {
  const elements = await page.locator('*').count();
  assert.ok(elements < 2500, `the page has ${elements} elements`);
  await page.getByRole('button', { name: 'Show why' }).click();
  assert.equal(await page.locator('#answer li').count(), 5);
  await page.getByRole('button', { name: 'Show less' }).click();
  await page.getByRole('button', { name: 'node-05, up' }).click();
  await shows(page, '#volume-list', '25 of 60 volumes');
  await page.getByRole('button', { name: 'Show more' }).click();
  await rowsAre(page, 50);
  await page.getByRole('button', { name: '25 detached' }).click();
  await shows(page, '#volume-list', '25 volumes match');
  await page.locator('#filter').fill('vol-0998');
  await rowsAre(page, 1);
  await opener(page, 'vol-0998').click();
  await page.getByRole('button', { name: 'Show details of all nodes' }).click();
  assert.equal(await page.locator('li.node').count(), 50);
  await page.getByRole('button', { name: 'Show less' }).click();
  await picture(page, 'filtered');
  await page.locator('#filter').fill('');
  await rowsAre(page, 25);
}

/** Opens a volume and scrolls to it; a refresh must move neither the focus nor the page. */
export async function holds(page, volume) {
  await opener(page, volume).click();
  const top = await opener(page, volume).evaluate(button => {
    button.scrollIntoView();
    return button.getBoundingClientRect().top;
  });
  await refreshed(page);
  assert.ok(await page.evaluate(() => scrollY) > 0);
  assert.ok(Math.abs((await opener(page, volume).boundingBox()).y - top) < 1, 'the page has moved');
}

export async function stillHolds(page, volume) {
  assert.equal(await focusedText(page), volume);
  assert.equal(await opener(page, volume).getAttribute('aria-expanded'), 'true');
}

/** From now on the page gets a yes that is 5 s old, as if the leader were slow; or again the real answer. */
export async function getsOldYes(page, isOn) {
  const json = { word: 'yes', remarks: ['It is old'], risks: [], nodes: [] };
  await (isOn === 'off' ? page.unrouteAll({ behavior: 'ignoreErrors' })
    : page.route('**/data/answer', route => route.fulfill({ json, headers: { 'Qublk-Age-Ms': '5000' } })));
}

/** A hidden page asks nothing and shows no yes; nor does one whose device has slept, until it has asked. */
export async function forgetsItsAnswerWhileAway(page) {
  const lineIf = hidden => page.evaluate(hidden => {
    Object.defineProperty(document, 'hidden', { value: hidden, configurable: true });
    document.dispatchEvent(new Event('visibilitychange'));
    return document.querySelector('#answer h2').textContent;
  }, hidden);
  assert.match(await lineIf(true), /checking/);
  await page.evaluate(() => performance.clearResourceTimings());
  await page.waitForTimeout(2500);
  assert.equal(await page.evaluate(() => performance.getEntriesByType('resource')
    .filter(entry => entry.startTime > performance.now() - 2400).length), 0);
  assert.doesNotMatch(await lineIf(false), /yes/);
  await answers(page, 'yes');

  // Only the wall clock goes on in a sleep. The answers are held back, but no request fails.
  await page.route('**/data/answer', () => {});
  await page.waitForRequest('**/data/answer');
  await page.evaluate(() => {
    const now = Date.now;
    Date.now = () => now() + 3600e3;
  });
  await shows(page, '#answer h2', /unknown, because (the last answer is too old|this page has no news)/);
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  await answers(page, 'yes');
}
