// Measures the web UIs of Warren and RabbitMQ in Chromium: `node bench/web-ui.mjs`, after `npm run build`.
// Each broker is one node with its own UI and many empty durable queues. Every sample uses a new browser profile, so
// nothing is cached. The page itself notes the times, in the first frame that has the content.
import { setTimeout as sleep } from 'node:timers/promises';
import { launchChromium } from '../dist/test/ui/support/ui.js';
import { brokerKinds } from './support/broker-node.mjs';
import { declareQueues } from './support/declarer.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import * as option from './support/option-table.mjs';
import { findFreePort, waitUntilListening } from './support/serving.mjs';
import { Workshop } from './support/workshop.mjs';

const options = option.read('node bench/web-ui.mjs [options]', {
  brokers: option.brokers(brokerKinds),
  queues: option.whole(10_000, 'queues on the node'),
  repeats: option.whole(5, 'repetitions of each measurement; the table shows medians'),
});

/**
 * The pause is longer than the time for which either broker caches a response, and longer than its statistics interval.
 */
const pauseMs = 6000;
const queueAddress = '#/queues/%2F/q0';
/** Both UIs offer to purge a queue only after they have loaded it. */
const queuePage = '//button[contains(., "Purge")] | //input[contains(@value, "Purge")]';
const queueList = `//table//a[@href="${queueAddress}"]`;

/** Runs in the page. Defines `shown`, which resolves with the time of the first frame that has a matching element. */
function watchPage(awaitedAtStart) {
  window.shown = async (xpath) => {
    do await new Promise(requestAnimationFrame);
    while (!document.evaluate(xpath, document, null, XPathResult.BOOLEAN_TYPE).booleanValue);
    return performance.now();
  };
  if (location.hash !== '') window.loaded = window.shown(awaitedAtStart);
}

/** Runs in the page. Returns the transferred bytes of each file, without the responses of the API. */
function fileSizes() {
  const entries = ['navigation', 'resource'].flatMap((type) => performance.getEntriesByType(type));
  return entries.filter(({ name }) => !name.includes('/api/')).map(({ encodedBodySize }) => encodedBodySize);
}

/** Like `page.evaluate`, but repeats until there is a result, and has a time-out. */
async function resultOf(page, inPage, argument) {
  return (await page.waitForFunction(inPage, argument)).jsonValue();
}

/** Runs in the page. */
async function navigationMs([address, xpath]) {
  const startMs = performance.now();
  location.hash = address;
  return (await window.shown(xpath)) - startMs;
}

async function openPage(browser, address, storageState) {
  const page = await browser.newPage({ storageState, bypassCSP: true });
  page.setDefaultTimeout(120_000);
  await page.addInitScript(watchPage, queuePage);
  await page.goto(address);
  return page;
}

async function sample(browser, url) {
  await sleep(pauseMs);
  const first = await openPage(browser, url);
  const paintMs = await resultOf(first, () => performance.getEntriesByName('first-contentful-paint')[0]?.startTime);
  await first.locator('input[type=text]').fill('guest');
  await first.locator('input[type=password]').fill('guest');
  await first.keyboard.press('Enter');
  await first.getByRole('button', { name: 'Log out' }).waitFor();
  await first.locator('h1').first().waitFor();
  await sleep(1000); // the requests of the overview must not count for the list
  const listMs = await resultOf(first, navigationMs, ['#/queues', queueList]);
  const queueMs = await resultOf(first, navigationMs, [queueAddress, queuePage]);
  const login = await first.context().storageState();
  await first.close();

  await sleep(pauseMs);
  const second = await openPage(browser, url + queueAddress, login);
  const linkMs = await resultOf(second, () => window.loaded);
  const sizes = await second.evaluate(fileSizes);
  await second.close();
  return {
    "files for a queue's page": sizes.length,
    'their size, kB transferred': sizes.reduce((sum, bytes) => sum + bytes, 0) / 1000,
    'first paint of the login page, ms': paintMs,
    'from the overview to the list of queues, ms': listMs,
    "from the list to a queue's page, ms": queueMs,
    "a queue's page from a bookmark, ms": linkMs,
  };
}

async function measure(browser, node) {
  const port = await findFreePort();
  node.settings = [`management.tcp.port=${port}`, 'management.tcp.ip=127.0.0.1'];
  if (node.name === 'rabbitmq') node.plugins = ['rabbitmq_management'];
  else node.settings.push('prometheus.tcp.port=0', 'prometheus.tcp.ip=127.0.0.1');
  try {
    await node.start();
    await waitUntilListening(port);
    await declareQueues(node.port, { prefix: 'q', count: options.queues, isDurable: true });
    const samples = [];
    for (let i = 0; i < options.repeats; i++) samples.push(await sample(browser, `http://127.0.0.1:${port}/`));
    return { title: node.title, samples };
  } finally {
    await node.discard();
  }
}

const workshop = new Workshop();
const browser = await launchChromium();
try {
  const results = [];
  for (const name of options.brokers) results.push(await measure(browser, new brokerKinds[name](workshop)));
  const mediansOf = (name) => results.map(({ samples }) => number(median(samples.map((each) => each[name]))));
  const rows = Object.keys(results[0]?.samples[0] ?? {}).map((name) => [name, ...mediansOf(name)]);
  console.log(`${describeMachine()}; Chromium ${browser.version()}; ${options.queues} queues\n`);
  console.log(markdownTable(['', ...results.map(({ title }) => title)], rows));
} finally {
  await browser.close();
  workshop.close();
}
