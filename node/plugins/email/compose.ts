/**
 * Turns a message into a mail. Only single lines of text and the bytes of the body reach nodemailer, which would take an
 * object as a file to read or as a header that needs no encoding.
 */
import MimeNode from 'nodemailer/lib/mime-node';
import type { Delivery } from '../../plugin-api/index.ts';
import { HEADER_NAME } from './syntax.ts';

/** Headers that name a sender or recipient, define the structure of the mail, or come from the broker. */
const RESERVED_HEADER =
  /^(from|sender|return-path|to|b?cc|resent-.*|mime-version|content-(type|transfer-encoding)|x-(first|last)-death-.*|x-(delivery|acquired)-count)$/i;
const MEDIA_TYPE = /^[\w.+-]+\/[\w.+-]+ *(;|$)/;

/** @param addresses checked by `addressOf` */
export async function compose(
  { body, headers, properties }: Pick<Delivery, 'body' | 'headers' | 'properties'>,
  addresses: { readonly from: string; readonly to: string },
): Promise<Buffer> {
  const type = contentTypeOf(oneLine(properties.contentType || 'text/plain'));
  const mail = new MimeNode(type, { disableFileAccess: true, disableUrlAccess: true });
  for (const [name, value] of Object.entries(headers)) {
    const isCopied = typeof value !== 'object' && HEADER_NAME.test(name) && !RESERVED_HEADER.test(name);
    if (isCopied) mail.setHeader(name, oneLine(`${value}`));
  }
  mail.setHeader('From', { address: addresses.from }).setHeader('To', { address: addresses.to });
  const id = properties.messageId?.replace(/[^!-;=?-~]/g, '');
  if (id) mail.setHeader('Message-ID', `<${id.includes('@') ? id : `${id}@${addresses.from.split('@')[1]}`}>`);
  if (!/^(multipart|message)\//i.test(type)) return mail.setContent(body).build();
  // MIME forbids encoding these types. A relay could take a dot between bare CRs or LFs for the end of the mail.
  const lines = Buffer.from(body.toString('latin1').replace(/\r\n?|\n/g, '\r\n'), 'latin1');
  return Buffer.concat([Buffer.from(`${mail.buildHeaders()}\r\n\r\n`), lines]);
}

function contentTypeOf(given: string): string {
  if (!MEDIA_TYPE.test(given)) return 'application/octet-stream';
  return /^text\/(?!.*charset=)/i.test(given) ? `${given}; charset=utf-8` : given;
}

function oneLine(text: string): string {
  return text.replace(/\p{Cc}+/gu, ' ');
}
