/** Findings and their fixes as the HTTP API sends them. The web UI uses these types too, so this file has no imports. */

/**
 * problem: something does not work, or messages are lost. warning: it will not work soon, or probably is not
 * intended. note: a fact that explains the behaviour.
 */
export type Severity = 'problem' | 'warning' | 'note';

export type Finding = {
  readonly severity: Severity;
  /** Stable name of the situation, for programs. */
  readonly code: string;
  /** One or two words, such as `Full`. */
  readonly label: string;
  readonly sentence: string;
  readonly evidence: readonly string[];
  /** '' if there is nothing to do. */
  readonly advice: string;
  /** The recommended fix is first. */
  readonly fixes: readonly Fix[];
  /** Only in the findings of the cluster, and in those about a faulty node. */
  readonly object?: FoundObject;
};

export type FoundObject = {
  readonly kind: 'node' | 'queue' | 'exchange' | 'task';
  /** '' for a node. */
  readonly vhost: string;
  readonly name: string;
};

export type Fix = {
  readonly action:
    | 'close-connection'
    | 'raise-limit'
    | 'resume'
    | 'resume-group'
    | 'synchronise'
    | 'add-binding'
    | 'enable-features'
    | 'start-node'
    | 'remove-node';
  /** The text of a button. */
  readonly label: string;
  /** Sentences to read before the fix is applied. */
  readonly consequences: readonly string[];
  /** Requests to the HTTP API that apply the fix, in order. Empty if it needs a `command`. */
  readonly requests: readonly FixRequest[];
  /** A shell command for the operator. */
  readonly command?: string;
  /** The user tag that the fix needs. */
  readonly tag: 'management' | 'monitoring' | 'policymaker' | 'administrator';
  /** A user who may apply the fix without that tag. */
  readonly owner?: string;
};

export type FixRequest = {
  readonly method: 'PUT' | 'POST' | 'DELETE';
  /** Encoded. Begins with `/api/`. */
  readonly path: string;
  /** JSON, or ''. */
  readonly body: string;
};

/** An object that needs another one. */
export type Dependent = {
  readonly kind: 'queue' | 'exchange' | 'shovel' | 'upstream';
  /** Both are null if the object is in another virtual host, and the user is no administrator. */
  readonly vhost: string | null;
  readonly name: string | null;
  /** Continues a sentence that begins with this object. */
  readonly effect: string;
};
