import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { createBlockChecksums, DamagedBytesError } from './block-checksums.ts';
import { ChecksummedSocket } from './checksummed-socket.ts';

async function openPair() {
  const server = createServer({ allowHalfOpen: true });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const dialled = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [accepted] = (await once(server, 'connection')) as [Socket];
  const damage: Error[] = [];
  const wrap = (socket: Socket, end: 'dialling' | 'accepting') =>
    new ChecksummedSocket({
      socket,
      head: Buffer.alloc(0),
      checksums: createBlockChecksums('one', end),
      onDamage: (error) => damage.push(error),
    });
  const [near, far] = [wrap(dialled, 'dialling'), wrap(accepted, 'accepting')];
  onTestFinished(async () => {
    near.destroy();
    far.destroy();
    await once(server.close(), 'close');
  });
  return { accepted, damage, dialled, far, near };
}

test.each([0, 1, 262_144, 3_000_000])(
  '%i bytes and the end arrive, also after the other half has closed',
  async (length) => {
    const { damage, far, near } = await openPair();
    const bytes = randomBytes(length);
    near.end('request');
    await once(far.resume(), 'end');
    far.end(bytes);
    expect((await buffer(near)).equals(bytes)).toBe(true);
    expect(damage).toEqual([]);
  },
);

test('a late reader gets the bytes that came before the socket closed', async () => {
  const { dialled, far, near } = await openPair();
  near.read(0);
  far.end('the last answer');
  await once(dialled, 'close');
  expect(String(await buffer(near))).toBe('the last answer');
});

test('a reader that rests holds the writer up, and neither end gathers the bytes', async () => {
  const { accepted, far, near } = await openPair();
  const isFull = once(near, 'readable');
  far.write(Buffer.alloc(64_000_000));
  await isFull;
  expect(far.writableLength).toBe(64_000_000);
  expect(accepted.writableLength + near.readableLength).toBeLessThan(1_000_000);
});

test('bytes without checksums are reported, and end the connection unread', async () => {
  const { damage, dialled, far } = await openPair();
  dialled.write('GET / HTTP/1.1\r\n\r\n');
  await expect(buffer(far)).rejects.toThrow(DamagedBytesError);
  expect(damage).toHaveLength(1);
});
