/** The expected failures of admin operations. Each transport maps the kind to a status code. */

export type AdminRefusalKind =
  | 'no-user'
  | 'no-trace'
  | 'no-vhost'
  | 'no-queue'
  | 'no-exchange'
  | 'no-connection'
  | 'exists'
  | 'in-use'
  | 'not-empty'
  | 'invalid'
  | 'bad-columns'
  | 'bad-definitions'
  | 'bad-policy'
  | 'no-parameter'
  | 'no-node'
  | 'node-running'
  /** `app-running`: the operation needs a stopped broker. `app-stopped`: it needs a running one. */
  | 'app-running'
  | 'app-stopped'
  /** The other node named in the request is unreachable or refuses it. */
  | 'no-peer'
  | 'unavailable';

/** An expected failure of an operation. Its message is the text that rabbitmqctl prints after "Error:". */
export class AdminRefusal extends Error {
  readonly kind: AdminRefusalKind;

  constructor(kind: AdminRefusalKind, text: string) {
    super(text);
    this.name = 'AdminRefusal';
    this.kind = kind;
  }
}

export function noVhost(name: string): AdminRefusal {
  return new AdminRefusal('no-vhost', `Virtual host '${name}' does not exist`);
}
