import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { MalformedMessageError, type PeerFrame, PeerFrameReader, packFramesIntoBuffers } from './peer-frames.ts';

const frame = fc.record({
  kind: fc.integer({ min: 1, max: 255 }),
  id: fc.integer({ min: 0, max: 0xffff_ffff }),
  body: fc.oneof(
    fc.uint8Array({ maxLength: 40 }),
    fc.integer({ min: 32_760, max: 32_780 }).map((length) => new Uint8Array(length).fill(length % 256)),
  ),
});

function plain(frames: Iterable<PeerFrame>) {
  return [...frames].map(({ kind, id, body }) => ({ kind, id, body: Buffer.from(body).toString('base64') }));
}

test('frames come out as they went in, however the stream was cut', async () => {
  const property = fc.property(
    fc.array(frame, { maxLength: 12 }),
    fc.array(fc.integer({ min: 1, max: 50_000 }), { minLength: 1, maxLength: 20 }),
    (frames, cuts) => {
      const stream = Buffer.concat(packFramesIntoBuffers(frames));
      const reader = new PeerFrameReader(40_000);
      const read: ReturnType<typeof plain> = [];
      for (let at = 0, cut = 0; at < stream.length; cut += 1) {
        const length = cuts[cut % cuts.length] ?? 1;
        read.push(...plain(reader.push(stream.subarray(at, at + length))));
        at += length;
      }
      expect(read).toEqual(plain(frames));
    },
  );
  await fc.assert(property, { numRuns: 100 });
});

test('a long frame arrives in a place of its own, and those around it are whole', () => {
  const bodies = [300_000, 5, 1_000_000, 262_145, 0].map((length, at) => Buffer.alloc(length, at + 1));
  const frames = bodies.map((body, at) => ({ kind: at + 1, id: at, body }));
  const stream = Buffer.concat(packFramesIntoBuffers(frames));
  for (const length of [65_536, 7_001, 1_200_000]) {
    const reader = new PeerFrameReader(1_000_000);
    const read: PeerFrame[] = [];
    for (let at = 0; at < stream.length; at += length) read.push(...reader.push(stream.subarray(at, at + length)));
    expect(plain(read)).toEqual(plain(frames));
  }
  const reader = new PeerFrameReader(1_000_000);
  const [long] = [...reader.push(stream.subarray(0, 200_000)), ...reader.push(stream.subarray(200_000))];
  expect(long?.body.buffer.byteLength).toBe(300_000);
});

test('the layout is length, kind, id, body', () => {
  const packed = Buffer.concat(packFramesIntoBuffers([{ kind: 17, id: 7, body: Buffer.from('hi') }]));
  expect(packed.toString('hex')).toBe('000000021100000007' + '6869');
});

test('a length beyond the bound is refused before any of the body came', () => {
  const head = Buffer.concat(packFramesIntoBuffers([{ kind: 1, id: 0, body: new Uint8Array(1_001) }])).subarray(0, 9);
  expect(() => [...new PeerFrameReader(1_000).push(head)]).toThrow(MalformedMessageError);
  expect([...new PeerFrameReader(1_001).push(head)]).toEqual([]);
});
