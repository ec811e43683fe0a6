/** The values of `log.file` and `RABBITMQ_LOGS` that do not name a file. */

/** Syslog and the log exchange cannot be selected in this way, so their lines go to the console. */
export function isConsoleName(name: string | null): boolean {
  return name !== null && /^(-|-stderr|\/dev\/std(out|err)|(syslog|exchange):.*)$/.test(name);
}

export function isFileName(name: string): boolean {
  return name.toLowerCase() !== 'false' && !isConsoleName(name);
}
