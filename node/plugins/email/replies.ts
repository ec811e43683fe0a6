/**
 * Decides what the failure of a mail transaction says about the mail. Relays often refuse the client or the sender only
 * after the recipient or the content, with the same reply codes, so the enhanced code and the text count too.
 *
 * Source: RFC 5321 (4.2), RFC 1870 (SIZE), RFC 3463 (enhanced codes), and the documented replies of Amazon SES and SendGrid.
 */
export interface MailRefusal {
  /**
   * - temporary, permanent: the mail or its recipient is the cause
   * - unrelated: the client, the sender or the relay is the cause. Other mails may still be accepted
   * - interrupted: the connection has ended or timed out, which may not happen with the next mail
   */
  readonly kind: 'temporary' | 'permanent' | 'unrelated' | 'interrupted';
  readonly reply: string;
}

/** An error of nodemailer. */
interface Failure {
  readonly message: string;
  readonly code?: string | undefined;
  readonly command?: string | undefined;
  readonly response?: string | undefined;
  readonly responseCode?: number | undefined;
}

/** The relay is closing, accepts no mail, has lost track of the dialogue, or wants TLS or a login. */
const RELAY_CODES = [421, 502, 503, 521, 530, 534, 535, 538];
const TOO_LARGE = /^5\d\d.5\.(2\.3|3\.4) |^5.*\b(too (large|big)|(message|mail) (size|length))\b/i;
/** A bad sender; a full, closed or misconfigured system; congestion or a quota; a login that is invalid or may not send. */
const UNRELATED_CODE = /^454|^452.(?!4\.)|^\d+.(4\.3\.\d+|[45]\.(1\.[78]|3\.[125]|4\.5|7\.(8|9|13|25|27|60))) /;
const UNRELATED_TEXT =
  /\b(relay(ing)? (access|denied|not|prohibited)|(to|not) relay|client host|helo|starttls|sender|send ?as ?denied\w*|authenticat\w+|not (verified|authorized)|sending (paused|suspended|quota|limit)|local (error|problem)|service failure)\b/i;

/** Returns null for a fault that concerns every mail. */
export function refusalOf(failure: Failure, from: string, to: string): MailRefusal | null {
  const { command, responseCode = 0, response: reply = failure.message } = failure;
  if (RELAY_CODES.includes(responseCode)) return null;
  if (command === 'MAIL FROM') {
    // The command is the same for all mails, except for the size. The library itself checks the announced limit.
    if (failure.code === 'EMESSAGE' || TOO_LARGE.test(reply)) return { kind: 'permanent', reply };
    return responseCode === 452 || responseCode === 552 ? { kind: 'unrelated', reply } : null;
  }
  const words = reply.toLowerCase().split(/[\s<>,]+/);
  const text = words.filter((word) => !word.includes('@')).join(' ');
  if (TOO_LARGE.test(text)) return { kind: 'permanent', reply };
  if ((command !== 'RCPT TO' && command !== 'DATA') || responseCode < 400) return { kind: 'interrupted', reply };
  // In its sandbox, SES lists the addresses that are not verified.
  const isRecipientUnverified =
    text.includes('not verified') && words.includes(to.toLowerCase()) && !words.includes(from.toLowerCase());
  if (!isRecipientUnverified && (UNRELATED_CODE.test(text) || UNRELATED_TEXT.test(text)))
    return { kind: 'unrelated', reply };
  return { kind: responseCode < 500 ? 'temporary' : 'permanent', reply };
}
