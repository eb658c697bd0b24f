import { expect, it } from 'vitest';
import { PeerRequestError } from '../../peers/peer-link.ts';
import { PeerCallBatcher } from './peer-call-batcher.ts';

interface Sent {
  readonly peer: string;
  readonly items: readonly string[];
  readonly answer: (answers: readonly string[]) => void;
  readonly fail: (error: PeerRequestError) => void;
}

function batches(framesMax?: number) {
  const sent: Sent[] = [];
  const replies: string[] = [];
  const calls = new PeerCallBatcher<string, string>({
    flushAfter: 'tick',
    bytesOf: () => 1,
    now: () => 0,
    ...(framesMax !== undefined && { framesMax }),
    send: (peer, items) =>
      new Promise((answer, fail) => {
        sent.push({ peer, items, answer, fail });
      }),
    onDefect: (error) => {
      throw error;
    },
  });
  const ask = (peer: string, item: string) =>
    calls.call(peer, [item], (reply) => replies.push(reply.kind === 'answered' ? reply.answers.join() : item));
  const frames = () => sent.map(({ peer, items }) => `${peer} ${items.join('+')}`);
  return { ask, frames, sent, told: replies };
}

const nextTick = () => new Promise((resolve) => setImmediate(resolve));

it('lets calls wait for the answer to the frame before, and sends them together, whatever that was', async () => {
  const { ask, frames, sent, told: replies } = batches(1);
  ask('n2', 'a');
  ask('n2', 'b');
  await nextTick();
  ask('n2', 'c');
  ask('n3', 'x');
  await nextTick();
  ask('n2', 'd');
  await nextTick();
  expect(frames()).toEqual(['n2 a+b', 'n3 x']);
  sent[0]?.answer(['A', 'B']);
  await nextTick();
  expect(frames()).toEqual(['n2 a+b', 'n3 x', 'n2 c+d']);
  expect(replies).toEqual(['A', 'B']);
  ask('n2', 'e');
  sent[2]?.fail(new PeerRequestError('timed_out', 'unknown', 'no answer'));
  await nextTick();
  expect(frames().at(-1)).toBe('n2 e');
  expect(replies).toEqual(['A', 'B', 'c', 'd']);
});

it('sends a frame in every tick where nothing bounds them', async () => {
  const { ask, frames } = batches();
  for (const item of ['a', 'b']) {
    ask('n2', item);
    await nextTick();
  }
  expect(frames()).toEqual(['n2 a', 'n2 b']);
});
