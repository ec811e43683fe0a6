/** Converts offsets in a text to lines and columns for error messages. Both count from 1, as in editors. */

export class Lines {
  private readonly text: string;
  private line: number;
  private start: number;
  /** Offset of the line feed that ends the current line, or -1 in the last line. */
  private end: number;

  constructor(text: string, from: Mark = { line: 1, lineStart: 0, offset: 0 }) {
    this.text = text;
    this.line = from.line;
    this.start = from.lineStart;
    this.end = text.indexOf('\n', from.offset);
  }

  /** Returns `line 3, column 14`. The offsets of consecutive calls must not decrease. */
  positionOf(offset: number): string {
    while (this.end !== -1 && this.end < offset) {
      this.line++;
      this.start = this.end + 1;
      this.end = this.text.indexOf('\n', this.start);
    }
    return `line ${this.line}, column ${offset - this.start + 1}`;
  }
}

/** An offset whose line is known. */
export interface Mark {
  readonly offset: number;
  readonly line: number;
  readonly lineStart: number;
}
