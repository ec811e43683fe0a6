/** A cluster of three nodes, and Chromium with pages that are logged in to the web UI of the first node. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { type Browser, chromium, type Page } from 'playwright-core';
import { LocalCluster, type LocalNode, PATIENT_CLUSTER } from '../../clustered/support/local-cluster.ts';
import { ApiClient } from '../../plugins/management/support/api.ts';
import { nextFrame } from './screenshots.ts';

/** The context of a test, or `{ after }` of node:test. */
export interface Lifetime {
  after(cleanUp: () => Promise<void>): void;
}

export interface Credentials {
  readonly user: string;
  readonly password: string;
}

export interface UiBrowser {
  /** The URL of the web UI, with a trailing slash. */
  readonly url: string;
  /** A page that is logged in as guest. */
  readonly page: Page;
  /** The origins to which pages may send requests. A test may add some. */
  readonly origins: Set<string>;
  /** Loads an address such as `#/queues` anew, and waits until its data is shown. */
  open(address: string, page?: Page): Promise<void>;
  /** Returns a blank page with its own cookies and storage. @param login null for a page without a session */
  newPage(login: Credentials | null): Promise<Page>;
}

export interface Ui extends UiBrowser {
  readonly cluster: LocalCluster;
  readonly nodes: readonly [LocalNode, LocalNode, LocalNode];
  readonly api: ApiClient;
}

export const GUEST: Credentials = { user: 'guest', password: 'guest' };
const TIMEOUT_MS = 30_000;
/** A script for the browser that keeps the unanswered requests of a page in `window.unanswered`. */
const TRACK_REQUESTS = `{
  const original = fetch;
  window.unanswered = new Set();
  window.fetch = (...values) => {
    const response = original(...values);
    const end = () => unanswered.delete(response);
    unanswered.add(response);
    response.then(end, end);
    return response;
  };
}`;

export async function startUi(lifetime: Lifetime): Promise<Ui> {
  const cluster = new LocalCluster(lifetime);
  const [a, b, c] = await cluster.start(...PATIENT_CLUSTER);
  assert.ok(a !== undefined && b !== undefined && c !== undefined);
  const browser = await startBrowser(lifetime, `http://127.0.0.1:${a.ports.management}/`);
  for (const { ports } of [b, c]) browser.origins.add(`http://127.0.0.1:${ports.management}`);
  return { ...browser, cluster, nodes: [a, b, c], api: new ApiClient(a.ports.management) };
}

/** Starts a browser for a node that already runs. The test fails at its end if a page had a problem. */
export async function startBrowser(lifetime: Lifetime, url: string): Promise<UiBrowser> {
  const browser = await launchChromium();
  const origins = new Set([new URL(url).origin]);
  const problems = new Set<string>();
  lifetime.after(async () => {
    await browser.close();
    assert.deepEqual([...problems], []);
  });
  const newPage = async (login: Credentials | null): Promise<Page> => {
    const context = await browser.newContext({
      viewport: { width: 1280, height: 800 },
      reducedMotion: 'reduce',
      storageState: {
        cookies: [],
        origins: [...origins].map((origin) => ({ origin, localStorage: [{ name: 'warren.refresh', value: '1' }] })),
      },
    });
    context.setDefaultTimeout(TIMEOUT_MS);
    await context.addInitScript(TRACK_REQUESTS);
    const page = await context.newPage();
    watch(page, origins, problems);
    if (login !== null) await logIn(page, url, login);
    return page;
  };
  const page = await newPage(GUEST);
  const open = async (address: string, target = page): Promise<void> => {
    // There is no response if only the part after `#` has changed.
    if ((await target.goto(url + address)) === null) await target.reload();
    await loaded(target);
  };
  return { url, page, origins, open, newPage };
}

/** Waits until no part of the page is loading. Some parts do not show that, such as the list of virtual hosts. */
async function loaded(page: Page): Promise<void> {
  await page.locator('#app:not(:empty):not(:has(.loading))').waitFor();
  await awaitResponses(page);
}

/** Like `loaded`, but also waits for the requests that follow from a response. The refresh must be paused. */
export async function idle(page: Page): Promise<void> {
  await loaded(page);
  while ((await awaitResponses(page)) > 0);
}

/** Waits for the responses to the current requests of a page. Returns their number. */
async function awaitResponses(page: Page): Promise<number> {
  await nextFrame(page);
  return page.evaluate('Promise.allSettled(unanswered).then(({ length }) => length)');
}

export function launchChromium(): Promise<Browser> {
  const candidates = (process.env['PATH'] ?? '').split(delimiter).map((folder) => join(folder, 'chromium'));
  const executablePath = process.env['WARREN_CHROMIUM'] ?? candidates.find(existsSync);
  assert.ok(executablePath, 'expected chromium in the PATH, or its path in WARREN_CHROMIUM');
  // The browser itself must not contact other hosts either.
  const loopbackOnly = '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost';
  return chromium.launch({ executablePath, args: ['--disable-gpu', '--no-proxy-server', loopbackOnly] });
}

async function logIn(page: Page, url: string, { user, password }: Credentials): Promise<void> {
  const options = { data: { username: user, password }, headers: { 'x-warren-ui': '1' } };
  const response = await page.request.post(`${url}api/login`, options);
  assert.ok(response.ok(), await response.text());
}

/**
 * Records the problems of a page. Console errors reveal violations of the content security policy. Refused requests
 * also appear there, but are ignored, because tests cause them on purpose.
 */
function watch(page: Page, origins: ReadonlySet<string>, problems: Set<string>): void {
  page.on('pageerror', (error) => problems.add(`${page.url()}: ${error.stack}`));
  page.on('console', (message) => {
    if (message.type() === 'error' && !message.text().startsWith('Failed to load resource')) {
      problems.add(`${page.url()}: ${message.text()}`);
    }
  });
  page.on('request', (request) => {
    if (!origins.has(new URL(request.url()).origin)) problems.add(`request to another host: ${request.url()}`);
  });
}
