/**
 * Asks another node whether a direct reply address still has its consumer (behaviour 127).
 *
 * Only the answer "gone" is evidence. A node that is silent, or of a release without this question, may still have the
 * consumer, and its responders should not skip their work.
 */
import { within } from '../../base/within.ts';
import type { ReplyDirectory } from '../../broker/front-end/reply-to.ts';
import type { PeerQuestions } from './peer-questions.ts';

const SUBJECT = 'reply-address';
/** The longest time for which a client waits for the other node. */
const ANSWER_MS = 1000;
/** Unanswered questions. Further addresses are not checked, so that other subjects keep room in `PeerQuestions`. */
export const OPEN_QUESTIONS_MAX = 256;

export function connectReplies(
  replies: Pick<ReplyDirectory, 'find' | 'isGoneFrom'>,
  questions: Pick<PeerQuestions, 'ask' | 'serveAbout'>,
): void {
  let openCount = 0;
  questions.serveAbout(SUBJECT, ({ address }) => JSON.stringify({ isGone: replies.find(String(address)) === null }));
  replies.isGoneFrom = async (nodeId, address) => {
    if (openCount === OPEN_QUESTIONS_MAX) return false;
    openCount++;
    const answered = questions.ask(nodeId, { about: SUBJECT, address }).finally(() => openCount--);
    return (await within(ANSWER_MS, answered))?.['isGone'] === true;
  };
}
