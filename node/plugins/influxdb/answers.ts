/**
 * Decides what an answer of InfluxDB says about the lines of a request. The status is not enough: 400 and 422 also stand
 * for HTTP on a port for HTTPS, or too many databases.
 *
 * Source: "Troubleshoot issues writing data" in the manuals of versions 2 and 3, and the error texts of the servers.
 */
import type { Answer } from './client.ts';

export type Verdict =
  | { readonly type: 'stored' }
  /** The answer concerns every line. */
  | { readonly type: 'outage' }
  /**
   * - rejected: some lines are wrong
   * - limited: some lines need a new table or series, for which the server has no room
   * - unclear: the cause may be a line, or something that all requests share
   *
   * `count` is the number of these lines, or 0 unless the answer says that all others are stored.
   */
  | { readonly type: 'rejected' | 'limited' | 'unclear'; readonly count: number };

const LIMITED = /max-(series-per-database|values-per-tag) limit|exceed number of tables|pending deletion/i;
const REJECTED =
  /partial write|unable to parse|parsing failed|line protocol|errors encountered on line|(type|schema) conflict|beyond retention|would exceed [\w ]*(column|field)/i;
/** Versions 1 and 2 have stored all lines but this many. */
const DROPPED = /partial write: .* dropped=(\d+)( for database: [^"]*)?"\s*\}$/;
/** Version 3 has stored all lines but those that it lists. A long list is cut off. */
const LISTED = /^\{\s*"error":\s*"partial write of line protocol.*\]\s*\}$/s;

export function verdictOf({ status, text }: Answer): Verdict {
  if (status === 204) return { type: 'stored' };
  if (status === 413) return { type: 'rejected', count: 0 };
  if (status === 500 && /partial write/i.test(text)) return { type: 'unclear', count: 0 };
  if (status !== 400 && status !== 422) return { type: 'outage' };
  const type = LIMITED.test(text) ? 'limited' : REJECTED.test(text) ? 'rejected' : null;
  if (type === null) return { type: 'unclear', count: 0 };
  const count = LISTED.test(text) ? text.split('"line_number":').length - 1 : Number(DROPPED.exec(text)?.[1] ?? 0);
  return { type, count };
}
