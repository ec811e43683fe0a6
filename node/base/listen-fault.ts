/** The error with which every listener reports that its port could not be opened. */

export class ListenFault extends Error {
  /** The system's error code: EADDRINUSE, EACCES, EADDRNOTAVAIL, ... */
  readonly code: string;

  constructor(text: string, code: string) {
    super(text);
    this.name = 'ListenFault';
    this.code = code;
  }
}
