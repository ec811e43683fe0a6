/** Splits a multipart form (RFC 7578) into its fields, with busboy. A large form takes several turns. */
import { once } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Busboy } from '@fastify/busboy';

const BYTES_PER_TURN = 64 * 1024;

export interface FormPart {
  readonly name: string;
  /** Empty if the part has none. */
  readonly fileName: string;
  readonly chunks: readonly Buffer[];
}

/** Returns the parts in their order, as bytes. @throws Error for every defect of the form */
export async function formParts(contentType: string, body: Buffer, partsMax: number): Promise<readonly FormPart[]> {
  const parser = new Busboy({
    headers: { 'content-type': contentType },
    limits: { parts: partsMax },
    isPartAFile: () => true,
  });
  const parts: FormPart[] = [];
  parser.on('file', (name: string | undefined, stream, fileName: string | undefined) => {
    const chunks: Buffer[] = [];
    parts.push({ name: name ?? '', fileName: fileName ?? '', chunks });
    stream.on('error', (error) => parser.destroy(error));
    stream.on('data', (chunk: Buffer) => chunks.push(chunk));
  });
  parser.on('partsLimit', () => parser.destroy(new Error(`expected at most ${partsMax} parts`)));
  // The parser may report several errors. `once` below listens only for the first.
  parser.on('error', () => parser.destroy());
  const write = async (): Promise<void> => {
    for (let at = 0; at < body.length && !parser.destroyed; at += BYTES_PER_TURN) {
      parser.write(body.subarray(at, at + BYTES_PER_TURN));
      await nextTurn();
    }
    parser.end();
  };
  await Promise.all([once(parser, 'finish'), write()]);
  return parts;
}
