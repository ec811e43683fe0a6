/** The content of an ERROR frame. Source: STOMP 1.2, "ERROR". */
export class StompError extends Error {
  /**
   * The value of the frame's header `message`. The error's own `message` becomes the body of the frame. Clients compare
   * both, so they are RabbitMQ's texts where those exist, including their line ends.
   */
  readonly summary: string;
  /** False if the connection stays open, as it does in RabbitMQ after a frame that was ignored. */
  readonly isFatal: boolean;

  constructor(summary: string, detail: string, isFatal = false) {
    super(detail);
    this.name = 'StompError';
    this.summary = summary;
    this.isFatal = isFatal;
  }
}

/** Returns the error for a malformed frame. After this error, the beginning of the next frame is unknown. */
export function malformed(detail: string): StompError {
  return new StompError('Invalid frame', detail, true);
}

export function invalidHeader(name: string, value: string, expected: string): StompError {
  return new StompError('Invalid header', `header ${name} is ${quoted(value)}, expected ${expected}`);
}

/** Returns the beginning of a client's text, for an error message. */
export function quoted(text: string): string {
  return JSON.stringify(text.length > 100 ? `${text.slice(0, 100)}...` : text);
}
