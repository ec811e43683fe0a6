/** Fuzzes the headers of incoming mail, and the addresses of outgoing mail. */
import assert from 'node:assert/strict';
import { headersOf } from '../../../node/plugins/email/mail-headers.ts';
import { addressOf } from '../../../node/plugins/email/syntax.ts';
import { REFUSED, type Target, words } from '../core/target.ts';

export const mailTexts: Target = {
  name: 'mail-texts',
  claim: 'a header is one line of limited length, and an address has no separator of SMTP',
  casesInTests: 5000,
  corpus: words('Subject: =?utf-8?B?w6Q=?=\r\n =?latin1?q?=F6_a?=\r\nTo: a\r\n\r\nbody', 'a.b+c@example.com'),
  dictionary: words('\r\n', 'Subject:', '=?', '?=', '?q?', '=0A', '@', ',', '>', 'xn--'),
  bytesMax: 4000,
  generate: null,
  growth: { factor: 1, constant: 254 },
  check: (input) => {
    const subject = headersOf(input, ['subject'])['Subject'];
    const address = addressOf(input.toString(), 'example.com');
    if (subject !== undefined) assert.match(subject, /^\P{Cc}{0,998}$/u);
    if (address !== null) assert.match(address, /^[^\s<>,;:"@]+@[a-z\d.-]+$/);
    return (subject ?? address)?.length ?? REFUSED;
  },
};
