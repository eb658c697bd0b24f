import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { memoryStorage } from '../device/storage/memory-storage.ts';
import { ByteBlob } from './byte-blob.ts';
import { fillWithUniqueBytes, randomSecretHex } from './random-bytes.ts';
import { withStoredCookies } from './stored-cookies.ts';
import { Utf8Decoder } from './utf8-decoder.ts';
import { fetchByXhr } from './xhr-fetch.ts';

it("decodes any bytes in any pieces as Node's TextDecoder does", async () => {
  const edges = fc.constantFrom(0x41, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbf, 0xc1, 0xc2, 0xe0, 0xed, 0xf0, 0xf4, 0xf5);
  const letter = fc.oneof(fc.string({ unit: 'binary', maxLength: 2 }), fc.constant('\ufeff'));
  const part = fc.oneof(
    fc.array(edges, { maxLength: 4 }),
    letter.map((text) => [...Buffer.from(text)]),
  );
  const options = fc.record({ fatal: fc.boolean(), ignoreBOM: fc.boolean() });
  const outcome = (decode: () => string) => {
    try {
      return decode();
    } catch (error) {
      return error instanceof TypeError;
    }
  };
  await fc.assert(
    fc.property(fc.array(part), fc.integer({ min: 1, max: 9 }), options, (parts, step, options) => {
      const bytes = Uint8Array.from(parts.flat());
      const inPieces = () => {
        const decoder = new Utf8Decoder('utf-8', options);
        let text = '';
        for (let at = 0; at < bytes.length; at += step)
          text += decoder.decode(bytes.subarray(at, at + step), { stream: true });
        return text + decoder.decode();
      };
      expect(outcome(inPieces)).toBe(outcome(() => new TextDecoder('utf-8', options).decode(bytes)));
    }),
    { numRuns: 1_000 },
  );
  const long = 'ü🍵'.repeat(100_000);
  expect(new Utf8Decoder().decode(Buffer.from(long)) === long).toBe(true);
});

it("has the bytes of Node's Blob, for any parts and slices", async () => {
  const part = fc.oneof(
    fc.string({ unit: 'binary' }),
    fc.uint8Array().map((bytes) => bytes.subarray(1)),
    fc.uint8Array().map(({ buffer }) => buffer),
    fc.uint8Array().map((bytes) => new Blob([bytes])),
  );
  const place = fc.option(fc.integer({ min: -60, max: 60 }), { nil: undefined });
  await fc.assert(
    fc.property(fc.array(part), place, place, async (parts, start, end) => {
      const [ours, model] = [new ByteBlob(parts).slice(start, end), new Blob(parts).slice(start, end)];
      expect([ours.size, await ours.bytes()]).toEqual([model.size, new Uint8Array(await model.arrayBuffer())]);
    }),
  );
});

describe('without crypto', () => {
  it('makes different ids although Math.random repeats itself, but no secret', () => {
    vi.stubGlobal('crypto', undefined);
    vi.spyOn(Math, 'random').mockReturnValue(0.5);
    const ids = Array.from({ length: 100 }, () => fillWithUniqueBytes(new Uint32Array(10)).join());
    expect(new Set(ids).size).toBe(100);
    expect(randomSecretHex).toThrow('crypto.getRandomValues');
  });

  it("makes a secret only of the random digits of Expo's UUIDs", () => {
    vi.stubGlobal('crypto', undefined);
    vi.stubGlobal('expo', { uuidv4: () => '01234567-89ab-4cde-8f01-23456789abcd' });
    expect(randomSecretHex()).toBe('0123456789abcdef0123456789abcd01');
  });
});

it('keeps cookies by name from one start to the next, and sends them only with a session', async () => {
  const place = { notes: memoryStorage().notes, key: 'cookies' };
  const sent: (string | null)[] = [];
  const start = (cookies: string) =>
    withStoredCookies(async (_, init) => {
      sent.push(new Headers(init?.headers).get('cookie'));
      return new Response('', { headers: { 'set-cookie': cookies } });
    }, place);
  await start('AuthSession=a=; Expires=Thu, 01 Jan 2099 00:00:00 GMT; Path=/, route=n1')('/');
  await start('AuthSession=other')('/', { credentials: 'omit' });
  await start('AuthSession=; Path=/')('/');
  await start('')('/');
  expect(sent).toEqual([null, null, 'AuthSession=a=; route=n1', 'route=n1']);
});

it.for([
  ['/_news?heartbeat=20000', 1_000_500, 1],
  ['/notes/_sync', 1_500_750, 0],
] as const)('ends only the endless answer, after a whole line: %s', async ([path, length, abortsBeforeEnd]) => {
  const lines = `${'x'.repeat(749)}\n`.repeat(2_001);
  let aborts = 0;
  class Xhr {
    readyState = 2;
    status = 200;
    responseText = '';
    declare onreadystatechange: () => void;
    declare onprogress: () => void;
    declare onload: () => void;
    open() {}
    setRequestHeader() {}
    getAllResponseHeaders = () => '';
    abort() {
      if (this.responseText !== lines) aborts++;
    }
    send() {
      this.onreadystatechange();
      while (aborts === 0 && this.responseText !== lines) {
        this.responseText = lines.slice(0, this.responseText.length + 1_000);
        this.onprogress();
      }
      if (aborts === 0) this.onload();
    }
  }
  vi.stubGlobal('XMLHttpRequest', Xhr);
  const text = await (await fetchByXhr(`http://node.invalid${path}`)).text();
  expect([text.length, lines.startsWith(text), aborts]).toEqual([length, true, abortsBeforeEnd]);
});
