/** What the replies of a relay say about a mail. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { refusalOf } from '../../../node/plugins/email/replies.ts';

const UNVERIFIED = '554 Message rejected: Email address is not verified. These identities failed the check:';

test('only a reply about the mail or its recipient can dead-letter the mail', () => {
  for (const [command, response, expected] of [
    ['RCPT TO', '550 5.1.1 <sender@a.test>: User unknown', 'permanent'],
    ['DATA', '554 5.7.1 spam', 'permanent'],
    ['DATA', '554 5.3.4 Message too big for this sender', 'permanent'],
    ['CONN', '554 message size exceeds the limit', 'permanent'],
    ['MAIL FROM', '552 5.3.4 over the limit', 'permanent'],
    ['DATA', `${UNVERIFIED} to@a.test`, 'permanent'],
    ['RCPT TO', '451 4.7.1 greylisted', 'temporary'],
    ['RCPT TO', '452 4.2.2 mailbox full', 'temporary'],
    ['DATA', `${UNVERIFIED} from@a.test, to@a.test`, 'unrelated'],
    ['DATA', '554 Message rejected: Sending paused for this account', 'unrelated'],
    ['DATA', "554 Access denied: User 'u' is not authorized to perform 'ses:SendRawEmail'", 'unrelated'],
    ['DATA', '454 Throttling failure: Daily message quota exceeded', 'unrelated'],
    ['DATA', '554 5.2.252 SendAsDenied; from@a.test', 'unrelated'],
    ['DATA', '451 4.3.0 queue file write error', 'unrelated'],
    ['DATA', '452 insufficient storage', 'unrelated'],
    ['RCPT TO', '554 5.7.1 <to@a.test>: Relay access denied', 'unrelated'],
    ['RCPT TO', '504 5.5.2 <node>: Helo command rejected', 'unrelated'],
    ['RCPT TO', '554 5.3.5 misconfigured', 'unrelated'],
    ['MAIL FROM', '452 4.3.1 no room', 'unrelated'],
    ['CONN', 'Connection closed unexpectedly', 'interrupted'],
    ['MAIL FROM', '550 suspended', null],
    ['RCPT TO', '530 5.7.0 log in first', null],
    ['CONN', '421 closing', null],
  ] as const) {
    const failure = { message: '', command, response, responseCode: Number.parseInt(response, 10) || undefined };
    assert.equal(refusalOf(failure, 'from@a.test', 'to@a.test')?.kind ?? null, expected, response);
  }
});
