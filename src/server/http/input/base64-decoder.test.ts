import { expect, it } from 'vitest';
import { StreamingBase64Decoder } from './base64-decoder.ts';

function read(text: string, pieceBytes: number): string | undefined {
  const reader = new StreamingBase64Decoder();
  const parts: Buffer[] = [];
  for (let at = 0; at < text.length || at === 0; at += pieceBytes) {
    const part = reader.read(Buffer.from(text.slice(at, at + pieceBytes)), at + pieceBytes >= text.length);
    if (part === undefined) return undefined;
    parts.push(part);
  }
  return Buffer.concat(parts).toString('latin1');
}

const bytes = Buffer.from(Array.from({ length: 256 }, (_, n) => n));
const plain = bytes.toString('base64');

it.each([1, 2, 3, 4, 5, 61, 1_000])('reads pieces of %i characters, as encoders write them', (pieceBytes) => {
  const expected = bytes.toString('latin1');
  expect(read(plain, pieceBytes)).toBe(expected);
  expect(read(plain.replaceAll('/', String.raw`\/`).replaceAll('+', String.raw`\u002b`), pieceBytes)).toBe(expected);
  expect(read(plain.replace(/.{76}/g, String.raw`$&\r\n`), pieceBytes)).toBe(expected);
  expect(read('', pieceBytes)).toBe('');
});

it.each(['AAA', 'AA=A', 'AA==AAAA', 'AAAA*AAA', 'AAAA=', '====', String.raw`AAAA\x`, 'AAAA\\'])(
  'refuses %j',
  (text) => {
    for (const pieceBytes of [1, 3, 100]) expect(read(text, pieceBytes)).toBeUndefined();
  },
);
