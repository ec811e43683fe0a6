/** The values of `log.file` and `RABBITMQ_LOGS` that do not name a file. */

/**
 * Returns whether a value selects the console. Values for syslog and the log exchange also do, because these outputs
 * cannot be selected here.
 */
export function isConsoleName(name: string | null): boolean {
  return name !== null && /^(-|-stderr|\/dev\/std(out|err)|(syslog|exchange):.*)$/.test(name);
}

export function isFileName(name: string): boolean {
  return name.toLowerCase() !== 'false' && !isConsoleName(name);
}
