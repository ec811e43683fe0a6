/**
 * Sends the questions of admin operations to other nodes, and answers the questions of those nodes. Each question or
 * answer is one frame on the link between the nodes. The part that registers a subject defines its contents.
 *
 * A missing link or a time-out yields null instead of an error, because a list without one node is still useful. A
 * question about a subject without an answerer is answered with null.
 */
import {
  type FrameHandler,
  PeerChannel,
  type PeerIdentity,
  type PeerListener,
  type PeerNetwork,
} from '../../../cluster/peer-network.ts';
import { FrameKind } from '../../../proto/peer/frame-kinds.ts';
import { ReportAnswerFrame, type ReportFrame, ReportRequestFrame } from '../../../proto/peer/report-frames.ts';

/** Maximum wait for an answer. A healthy node needs milliseconds, and a stalled one is soon considered dead. */
export const REPORT_TIMEOUT_MS = 5000;
/**
 * Maximum number of unanswered questions to all nodes. Each list in progress has at most one open question per node.
 */
const QUESTIONS_MAX = 1000;

/** A question or an answer: a JSON object. The bytes that are attached to an answer become its field `attachment`. */
export type Report = Readonly<Record<string, unknown>>;

export type ReportAnswer = string | Omit<ReportFrame, 'number'> | null;

/** Returns this node's answer as JSON, or null for an unknown question. @throws RangeError if it is malformed */
export type ReportAnswerer = (question: Report) => ReportAnswer | Promise<ReportAnswer>;

interface PendingQuestion {
  readonly nodeId: string;
  readonly timer: NodeJS.Timeout;
  resolve(answer: Report | null): void;
}

export class PeerQuestions implements PeerListener {
  private readonly network: PeerNetwork;
  private readonly answerersBySubject = new Map<unknown, ReportAnswerer>();
  private readonly questions = new Map<number, PendingQuestion>();
  private lastNumber = 0;

  /** Subscribes to the network. Must run before the first link is established. */
  constructor(network: PeerNetwork) {
    this.network = network;
    network.subscribe(this);
    const onRequest: FrameHandler = { onFrame: (nodeId, link, frame) => this.onRequest(nodeId, link, frame) };
    const onAnswer: FrameHandler = { onFrame: (nodeId, _link, frame) => this.onAnswer(nodeId, frame) };
    network.handle(FrameKind.reportRequest, onRequest);
    network.handle(FrameKind.reportAnswer, onAnswer);
  }

  /** Sets the answerer for questions whose field `about` is `subject`. */
  serveAbout(subject: string, answerer: ReportAnswerer): void {
    this.answerersBySubject.set(subject, answerer);
  }

  isLinked(nodeId: string): boolean {
    return this.network.linkOf(nodeId) !== 0;
  }

  /** Asks a node. Resolves with null if no answer arrives within `REPORT_TIMEOUT_MS`, for any reason. */
  ask(nodeId: string, question: Report): Promise<Report | null> {
    const link = this.network.linkOf(nodeId);
    if (link === 0 || this.questions.size >= QUESTIONS_MAX) return Promise.resolve(null);
    const number = ++this.lastNumber;
    return new Promise((resolve) => {
      const timer = setTimeout(() => this.settle(number, null), REPORT_TIMEOUT_MS);
      timer.unref();
      this.questions.set(number, { nodeId, timer, resolve });
      const frame = ReportRequestFrame.encode({ number, text: JSON.stringify(question), attachment: null });
      if (!this.network.send(nodeId, link, PeerChannel.bulk, frame)) this.settle(number, null);
    });
  }

  onLinkUp(_peer: PeerIdentity, _link: number): void {}

  onLinkDown(nodeId: string, _link: number, _isRefused: boolean): void {
    for (const [number, question] of [...this.questions]) if (question.nodeId === nodeId) this.settle(number, null);
  }

  private onRequest(nodeId: string, link: number, frame: Uint8Array): void {
    const { number, text } = ReportRequestFrame.decode(frame);
    const question = parse(text);
    const { about } = question;
    const answer = this.answerersBySubject.get(about)?.(question) ?? null;
    const send = (result: ReportAnswer): void => this.answer(nodeId, link, number, result);
    // A fault, such as code that can't be loaded, must not end the process. The asking node reports a missing answer.
    if (answer instanceof Promise) void answer.then(send, () => send(null));
    else send(answer);
  }

  /** Sends an answer. The answer is null if the question comes from a later release or arrives before `serveAbout`. */
  private answer(nodeId: string, link: number, number: number, answer: ReportAnswer): void {
    const content =
      answer === null || typeof answer === 'string' ? { text: answer ?? 'null', attachment: null } : answer;
    this.network.send(nodeId, link, PeerChannel.bulk, ReportAnswerFrame.encode({ number, ...content }));
  }

  private onAnswer(nodeId: string, frame: Uint8Array): void {
    const { number, text, attachment } = ReportAnswerFrame.decode(frame);
    if (this.questions.get(number)?.nodeId !== nodeId) return; // the question has timed out
    const answer = text === 'null' ? null : parse(text);
    this.settle(number, attachment === null ? answer : { ...answer, attachment });
  }

  private settle(number: number, answer: Report | null): void {
    const question = this.questions.get(number);
    if (question === undefined) return;
    this.questions.delete(number);
    clearTimeout(question.timer);
    question.resolve(answer);
  }
}

/** @throws RangeError */
function parse(text: string): Report {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    // Not JSON: the frame is malformed.
    throw new RangeError(`a report that is not JSON: ${text.slice(0, 60)}`, { cause: error });
  }
  if (typeof value !== 'object' || value === null) throw new RangeError('a report that is no object');
  return value as Report;
}
