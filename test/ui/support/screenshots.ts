/** Takes pictures of a page in several widths and themes. */
import type { Page } from 'playwright-core';

export type Theme = 'light' | 'dark';

/** Writes `PREFIX-WIDTH-THEME.png` for each combination. */
export async function screenshots(
  page: Page,
  prefix: string,
  widths: readonly number[] = [360, 1280],
  themes: readonly Theme[] = ['light', 'dark'],
): Promise<void> {
  const original = page.viewportSize()!;
  for (const width of widths) {
    for (const colorScheme of themes) {
      await page.emulateMedia({ colorScheme });
      await resize(page, width);
      await page.screenshot({ path: `${prefix}-${width}-${colorScheme}.png`, fullPage: true, caret: 'initial' });
    }
  }
  await page.emulateMedia({ colorScheme: 'light' });
  await resize(page, original.width);
}

/** Changes the width of the window, and waits for the frame in which charts follow it. */
export async function resize(page: Page, width: number): Promise<void> {
  await page.setViewportSize({ ...page.viewportSize()!, width });
  await nextFrame(page);
}

/** Waits until the page has been drawn, and the effects of its components have run. */
export async function nextFrame(page: Page): Promise<void> {
  await page.evaluate('new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))');
}
