/** Lets the browser save a response as a file. */

/** The browser needs the address of the content until the download has started. */
const DOWNLOAD_MS = 60_000;

export function saveFile(content: Blob, fileName: string): void {
  const href = URL.createObjectURL(new Blob([content], { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href, download: fileName }).click();
  setTimeout(() => URL.revokeObjectURL(href), DOWNLOAD_MS);
}
