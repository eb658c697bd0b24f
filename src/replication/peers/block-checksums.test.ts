import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { createBlockChecksums, DamagedBytesError } from './block-checksums.ts';
import { type PeerFrame, PeerFrameReader, packFramesIntoBuffers } from './peer-frames.ts';

const body = fc.oneof(
  fc.uint8Array({ maxLength: 40 }),
  // Long runs of one byte hide repeated and swapped parts best.
  fc.tuple(fc.integer({ min: 16_370, max: 50_000 }), fc.nat(1)).map(([length, byte]) => Buffer.alloc(length, byte)),
);
const frame = fc.record({ kind: fc.integer({ min: 1, max: 255 }), id: fc.nat(3), body });
const flushes = fc.array(fc.array(frame, { minLength: 1, maxLength: 4 }), { minLength: 1, maxLength: 5 });
const cuts = fc.array(fc.oneof(fc.integer({ min: 1, max: 20 }), fc.integer({ min: 1, max: 70_000 })), { minLength: 1 });

/** The bytes of each flush. */
function send(sent: readonly (readonly PeerFrame[])[], connection = 'one'): Buffer[] {
  const { writer } = createBlockChecksums(connection, 'dialling');
  return sent.map((frames) => Buffer.concat([...writer.encode(packFramesIntoBuffers(frames))]));
}

function describeFrame({ body, id, kind }: PeerFrame): string {
  return `${kind} ${id} ${Buffer.from(body).toString('base64')}`;
}

function receive(
  stream: Buffer,
  lengths: readonly number[] = [stream.length],
  end: 'accepting' | 'dialling' = 'accepting',
) {
  const [{ reader }, frameReader] = [createBlockChecksums('one', end), new PeerFrameReader(50_000)];
  const frames: string[] = [];
  try {
    for (let at = 0, cut = 0; at < stream.length; cut += 1) {
      // Tiny chunks all the way would take long.
      const chunk = stream.subarray(at, at + (cut < 200 ? lengths[cut % lengths.length]! : 65_536));
      at += chunk.length;
      for (const bytes of reader.push(chunk)) frames.push(...Array.from(frameReader.push(bytes), describeFrame));
    }
    return { frames, isDamaged: false };
  } catch (error) {
    if (!(error instanceof DamagedBytesError)) throw error;
    return { frames, isDamaged: true };
  }
}

test('sound frames come out as they went in, however the stream was cut', async () => {
  const property = fc.property(flushes, cuts, (sent, lengths) => {
    expect(receive(Buffer.concat(send(sent)), lengths)).toEqual({
      frames: sent.flat().map(describeFrame),
      isDamaged: false,
    });
  });
  await fc.assert(property);
});

const damages: Record<string, (before: Buffer, part: Buffer, after: Buffer) => Buffer[]> = {
  changed: (before, part, after) => [before, Buffer.from(part.map((byte) => byte ^ 0x08)), after],
  repeated: (before, part, after) => [before, part, part, after],
  dropped: (before, _, after) => [before, after],
  overtaken: (before, part, after) => [before, after.subarray(0, part.length), part, after.subarray(part.length)],
};

test.each(Object.entries(damages))('of a stream with %s bytes, only a sound beginning comes out', async (_, damage) => {
  const property = fc.property(
    flushes,
    cuts,
    fc.nat(),
    fc.nat(),
    fc.boolean(),
    (sent, lengths, at, length, isAligned) => {
      // A link goes on after the damage, and the reader may need the rest of a block to see it.
      const all = [...sent, [{ kind: 1, id: 0, body: Buffer.alloc(20_000, 'later') }]];
      const parts = send(all);
      const stream = Buffer.concat(parts);
      const [flush, before] = [at % sent.length, stream.length - parts.at(-1)!.length];
      const start = isAligned ? Buffer.concat(parts.slice(0, flush)).length : at % before;
      const end = isAligned ? start + parts[flush]!.length : Math.min(start + 1 + (length % 2 ** (at % 16)), before);
      const arrived = Buffer.concat(
        damage(stream.subarray(0, start), stream.subarray(start, end), stream.subarray(end)),
      );
      const { frames, isDamaged } = receive(arrived, lengths);
      expect(frames).toEqual(all.flat().map(describeFrame).slice(0, frames.length));
      expect(isDamaged).toBe(!arrived.equals(stream));
    },
  );
  await fc.assert(property);
});

const hello = [[{ kind: 17, id: 7, body: Buffer.from('{"euros":100}') }]];

test('each bit of a block is covered, and a changed length does not make the reader wait', () => {
  const [block] = send(hello) as [Buffer];
  for (let bit = 0; bit < 8 * block.length; bit += 1) {
    const changed = Buffer.from(block);
    changed[bit >> 3]! ^= 1 << (bit % 8);
    expect(receive(changed), `bit ${bit}`).toEqual({ frames: [], isDamaged: true });
  }
});

test('a block of another connection, or of the other direction, is damage', () => {
  expect(receive(send(hello, 'other')[0]!).isDamaged).toBe(true);
  expect(receive(send(hello)[0]!, undefined, 'dialling').isDamaged).toBe(true);
});

test('a long body is neither copied nor read before the socket needs it', () => {
  const { writer } = createBlockChecksums('one', 'dialling');
  const long = Buffer.alloc(1_000_000);
  const buffers = writer.encode([long]);
  const first = [buffers.next().value!, buffers.next().value!];
  expect(first[1]!.buffer).toBe(long.buffer);
  long.fill(1, 500_000);
  const { reader } = createBlockChecksums('one', 'accepting');
  expect(Buffer.concat([...reader.push(Buffer.concat([...first, ...buffers]))]).equals(long)).toBe(true);
});

test('the layout is length, its complement, checksum, payload', () => {
  const [block] = createBlockChecksums('one', 'dialling').writer.encode([Buffer.from('hi')]);
  expect(Buffer.from(block!).toString('hex')).toBe('0002fffd' + 'ad7d90d3' + '6869');
});
