/** Questions from another node that can't be answered because of an error. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { FrameHandler, PeerNetwork } from '../../../cluster/peer-network.ts';
import { PeerQuestions } from '../../../node/admin/peers/peer-questions.ts';
import { FrameKind } from '../../../proto/peer/frame-kinds.ts';
import { ReportAnswerFrame, ReportRequestFrame } from '../../../proto/peer/report-frames.ts';

test('a rejected promise is answered with null and does not end the process', async () => {
  const handlers = new Map<number, FrameHandler>();
  const sent = new Promise<Uint8Array>((resolve) => {
    const network = {
      subscribe: () => {},
      handle: (kind: number, handler: FrameHandler) => handlers.set(kind, handler),
      send: (_nodeId: string, _link: number, _channel: number, frame: Uint8Array) => resolve(frame),
    } as unknown as PeerNetwork; // only the members that answering uses
    new PeerQuestions(network).serveAbout('files', () => Promise.reject(new Error('too many open files')));
  });
  handlers
    .get(FrameKind.reportRequest)!
    .onFrame('b', 1, ReportRequestFrame.encode({ number: 7, text: '{"about":"files"}', attachment: null }));
  assert.deepEqual(ReportAnswerFrame.decode(await sent), { number: 7, text: 'null', attachment: null });
});
