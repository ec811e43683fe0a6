// Formats figures for the table.
export function counted(value) {
  return Math.round(value).toLocaleString('en-US');
}

export function megabytes(bytes) {
  return `${counted(bytes / 1e6)} MB`;
}

/** Returns a text that says how long the broker applied back-pressure to the client. */
export function heldText(client, { seconds }) {
  const said = client.toldText();
  const held = client.heldMs < 1 ? '' : `held back ${(client.heldMs / 1000).toFixed(1)} of ${seconds} s`;
  return [said, held].filter((text) => text !== '').join('; ');
}

/** Returns what the client was told. @throws Error, which fails the row, if it does not match */
export function expected(told, pattern) {
  if (!pattern.test(told)) throw new Error(`the client was told "${told}", expected ${pattern}`);
  return told;
}
