/** Reads a file that is sent as the body of a request, or as the field `file` of a multipart form. */
import { isUtf8 } from 'node:buffer';
import { once } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Busboy } from '@fastify/busboy';
import { encodingOf, fileText } from '../../../../proto/base/file-text.ts';
import { type ApiRequest, badRequest } from '../../route.ts';

/** Most parts in a form. Clients send the file and at most a few other fields. */
export const PARTS_MAX = 16;
const BYTES_PER_TURN = 64 * 1024;

/** @throws ApiError 400 for an invalid form or encoding */
export async function uploadedText({ headers, rawBody }: ApiRequest): Promise<string> {
  const contentType = String(headers['content-type'] ?? '');
  const isForm = /^multipart\/form-data/i.test(contentType);
  const file = isForm ? await fileOfForm(contentType, rawBody).catch(refuseForm) : rawBody;
  if (encodingOf(file) === 'utf8' && !isUtf8(file)) throw badRequest('not_json: expected UTF-8 or UTF-16');
  return fileText(file);
}

/** The parser reports every defect of a form as a plain Error. */
function refuseForm(error: Error): never {
  throw badRequest(`invalid multipart form: ${error.message}`);
}

async function fileOfForm(contentType: string, body: Buffer): Promise<Buffer> {
  const parser = new Busboy({
    headers: { 'content-type': contentType },
    limits: { parts: PARTS_MAX },
    isPartAFile: () => true,
  });
  const chunks: Buffer[] = [];
  parser.on('file', (field, stream) => {
    stream.on('error', (error) => parser.destroy(error));
    if (field === 'file') stream.on('data', (chunk: Buffer) => chunks.push(chunk));
    else stream.resume();
  });
  parser.on('partsLimit', () => parser.destroy(new Error(`expected at most ${PARTS_MAX} parts`)));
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
  if (chunks.length === 0) throw new Error("expected a file in the form field 'file'");
  return Buffer.concat(chunks);
}
