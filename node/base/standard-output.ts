/**
 * Writes to standard output and standard error without ending the process
 * when a write fails: the reader has exited (EPIPE), the file's disk is full, or
 * the terminal is gone. Node.js ends the process if such an error has no listener.
 */

export interface TextStream {
  readonly isTTY?: boolean | undefined;
  /** Bytes that wait for the reader. */
  readonly writableLength?: number;
  write(text: string, onWritten: (error?: Error | null) => void): unknown;
  listenerCount?(event: 'error'): number;
  once?(event: 'error', listener: (error: Error) => void): unknown;
}

const ignore = (): void => {};

/** @param onWritten gets null on success, otherwise the error */
export function writeText(stream: TextStream, text: string, onWritten: (error: Error | null) => void = ignore): void {
  stream.write(text, (error) => {
    // The stream emits the error after this callback. If the program has its own listener, that listener handles the
    // error.
    if (error && stream.listenerCount?.('error') === 0) stream.once?.('error', ignore);
    onWritten(error ?? null);
  });
}

/** Returns whether the reader has closed the pipe, as in `warrenctl list_queues | head`. */
export function isReaderGone(error: Error): boolean {
  return 'code' in error && error.code === 'EPIPE';
}
