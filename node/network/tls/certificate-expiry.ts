/** The period of the health check for certificates, which `warrenctl` and the management API both offer. */
const DAY_MS = 24 * 3600 * 1000;

/** Source: RabbitMQ's check_certificate_expiration. */
export const MS_BY_UNIT: ReadonlyMap<string, number> = new Map([
  ['days', DAY_MS],
  ['weeks', 7 * DAY_MS],
  ['months', (365.25 / 12) * DAY_MS],
  ['years', 365.25 * DAY_MS],
]);

/** `2036-12-20 05:44:31`, in UTC. */
export function expiryText(atMs: number): string {
  return new Date(atMs).toISOString().slice(0, 19).replace('T', ' ');
}
