/**
 * Checks the rules that hold for every page and its dialogs: accessibility, keyboard control, narrow screens, and names
 * as text. All objects have one long name with markup, characters of URLs, Korean and Arabic.
 *
 * Scripts for the browser are strings, because the tests are compiled without the types of the DOM.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import axe from 'axe-core';
import type { Page } from 'playwright-core';
import { sampleOf } from '../support/case-count.ts';
import { addLinks, addSample } from './support/sample.ts';
import { resize } from './support/screenshots.ts';
import { idle, startUi } from './support/ui.ts';

const NAME = `"><i id=markup>a/b?c#d%20&amp;</i>주문처리طلبات${'W'.repeat(150)}`;

const ui = await startUi({ after });
const { page } = ui;
const addresses = await addSample({ after }, ui, NAME);
await addLinks(ui, NAME);
await ui.open('#/none');
await page.getByLabel('Refresh interval').selectOption('Paused');
await page.evaluate(axe.source);

for (const [pattern, address] of sampleOf([...addresses], 6)) {
  test(`${pattern} is accessible, works by keyboard, fits into 360 pixels, and shows names as text`, async () => {
    await page.goto(`${ui.url}#/none`);
    await page.getByRole('heading', { name: 'Page not found' }).waitFor();
    await page.goto(ui.url + address);
    await page.getByRole('contentinfo').getByRole('link', { name: '/api/' }).waitFor();
    await idle(page);
    await page.emulateMedia({ colorScheme: 'light' });
    await resize(page, 1280);
    assert.deepEqual(await page.getByRole('alert').allTextContents(), []);
    if (address.includes('markup')) await page.getByRole('main').getByText(NAME).first().waitFor({ state: 'attached' });
    const problems = [...(await problemsOf(page, 'html')), ...(await unreachableControls(page))];
    await page.emulateMedia({ colorScheme: 'dark' });
    await resize(page, 360);
    problems.push(
      ...(await problemsOf(page, 'html', ['color-contrast', 'scrollable-region-focusable'])),
      ...(await dialogProblems(page)),
    );
    assert.deepEqual(problems, []);
  });
}

test('the checks notice a page that breaks the rules', async () => {
  const content = `<h1>${NAME}</h1><canvas width="2000"></canvas><button tabindex="-1"></button>`;
  await page.evaluate(`document.querySelector('main').innerHTML = ${JSON.stringify(content)}`);
  const problems = [...(await problemsOf(page, 'html')), ...(await unreachableControls(page))];
  assert.match(problems.join(), /button-name.*pixels in.*became markup.*not reached by Tab/);
});

/** @param rules of axe; by default WCAG A and AA, and its best practices */
function problemsOf(page: Page, selector: string, rules?: readonly string[]): Promise<string[]> {
  return page.evaluate(`(async () => {
    const root = document.querySelector('${selector}');
    const { violations } = await axe.run(root, ${JSON.stringify({ runOnly: rules, resultTypes: ['violations'], preload: false })});
    const problems = violations.map(({ id, nodes }) => id + ': ' + nodes[0].html.slice(0, 200));
    if (root.scrollWidth > root.clientWidth) problems.push(root.scrollWidth + ' pixels in ' + root.clientWidth);
    if (document.getElementById('markup')) problems.push('a name became markup');
    return problems;
  })()`);
}

/** Presses Tab through the content, and returns the controls that never had a visible focus. */
async function unreachableControls(page: Page): Promise<string[]> {
  await page.evaluate(`{
    const controls = document.querySelectorAll('main :is(a, button, input, select, textarea, summary):not(:disabled)');
    window.unreached = new Set([...controls].filter((control) => control.checkVisibility()));
    window.onkeyup = ({ target }) => getComputedStyle(target).outlineStyle !== 'none' && unreached.delete(target) || true;
    document.querySelector('main').focus();
  }`);
  const stopsMax = await page.evaluate<number>(`unreached.size + document.querySelectorAll('main [tabindex]').length`);
  for (let i = 0; i < stopsMax; i++) await page.keyboard.press('Tab');
  return page.evaluate(`[...unreached].map((control) => 'not reached by Tab: ' + control.outerHTML.slice(0, 200))`);
}

/** Opens and closes each kind of dialog with the keyboard. */
async function dialogProblems(page: Page): Promise<string[]> {
  const buttons = page.getByRole('main').getByRole('button', { disabled: false }).filter({ hasText: /…$/ });
  const problems: string[] = [];
  for (const text of new Set(await buttons.allTextContents())) {
    await buttons.filter({ hasText: text }).first().press('Enter');
    await page.locator('dialog').waitFor();
    await idle(page);
    const found = await problemsOf(page, 'dialog');
    if (await page.locator('dialog .danger:focus').isVisible()) found.push('a destructive button has the focus');
    await page.keyboard.press('Escape');
    await page.locator('dialog').waitFor({ state: 'detached' });
    if ((await page.evaluate('document.activeElement.textContent')) !== text) found.push('the focus did not return');
    problems.push(...found.map((problem) => `${text} ${problem}`));
  }
  return problems;
}
