import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { type Authority, createAuthority, type IssuedFiles } from '../../../test/network/certificates.ts';
import { type TlsCertificateFiles, TlsCertificates } from './tls-certificates.ts';

const dayMs = 24 * 60 * 60 * 1_000;
let directory: string;
let authority: Authority;
let first: IssuedFiles;
let second: IssuedFiles;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'tercet-certificates-'));
  authority = createAuthority(directory);
  first = authority.issue('first', { days: 90 });
  second = authority.issue('second');
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const opened: TlsCertificates[] = [];
afterEach(() => {
  for (const each of opened.splice(0)) each.close();
});

/** Time stands still but for `passDays`; the next look at the files comes when it is asked for. */
function world() {
  const warnings: string[] = [];
  let now = Date.now();
  let look: () => void = () => {};
  let looked: () => void = () => {};
  const tell = (fields: object, message: string) => warnings.push(`${message} ${JSON.stringify(fields)}`);
  return {
    warnings,
    passDays: (days: number) => {
      now += days * dayMs;
    },
    /** Resolves when the look is over: the next one is asked for then. */
    lookAgain: () =>
      new Promise<void>((resolve) => {
        looked = resolve;
        look();
      }),
    open: async (files: Partial<TlsCertificateFiles>) => {
      const certificates = await TlsCertificates.open(
        { cert: undefined, key: undefined, ca: undefined, ...files },
        {
          clock: {
            now: () => now,
            monotonic: () => now,
            after: (_delayMs, callback) => {
              look = callback;
              looked();
              return () => {};
            },
          },
          log: { info: () => {}, warn: tell, error: tell },
        },
      );
      opened.push(certificates);
      return certificates;
    },
  };
}

/** Files that a test may change. */
function copied({ cert, key }: IssuedFiles): IssuedFiles {
  const own = { cert: join(directory, 'own.pem'), key: join(directory, 'own.key') };
  copyFileSync(cert, own.cert);
  copyFileSync(key, own.key);
  return own;
}

describe('at the start', () => {
  const text = (name: string, content: string) => {
    const path = join(directory, name);
    writeFileSync(path, content);
    return path;
  };

  test('names the file that is missing, and the option', async () => {
    const files = { ...first, cert: join(directory, 'nowhere.pem') };
    await expect(world().open(files)).rejects.toThrow(/nowhere\.pem \(--tls-cert\): ENOENT/);
  });

  test('refuses a certificate that is none, a key that is none, and a key of another certificate', async () => {
    const none = text('none.pem', 'hello\n');
    await expect(world().open({ ...first, cert: none })).rejects.toThrow(/none\.pem \(--tls-cert\) holds no cert/);
    await expect(world().open({ ...first, key: none })).rejects.toThrow(/none\.pem \(--tls-key\) holds no private/);
    await expect(world().open({ ...first, key: second.key })).rejects.toThrow(
      /second\.key \(--tls-key\) does not belong to the certificate in .*first\.pem/,
    );
    await expect(world().open({ ca: none })).rejects.toThrow(/none\.pem \(--tls-ca\) holds no certificate/);
  });

  test('refuses a certificate that has expired, or is not valid yet', async () => {
    const later = world();
    later.passDays(91);
    await expect(later.open(first)).rejects.toThrow(/first\.pem \(--tls-cert\) has expired on .*renew it/);
    const earlier = world();
    earlier.passDays(-1);
    await expect(earlier.open(first)).rejects.toThrow(/first\.pem \(--tls-cert\) is valid from .*the clock/);
  });
});

describe('while the node runs', () => {
  test('takes a new certificate, and tells who shows it', async () => {
    const own = copied(first);
    const { lookAgain, open, warnings } = world();
    const certificates = await open(own);
    const renewals: unknown[] = [];
    certificates.onRenewed((renewed) => renewals.push(renewed));
    const before = certificates.serverCertificate;
    await lookAgain();
    expect(certificates.serverCertificate).toBe(before);
    copied(second);
    await lookAgain();
    expect(certificates.serverCertificate).not.toBe(before);
    expect(renewals).toEqual([certificates.serverCertificate]);
    expect(warnings).toEqual([]);
  });

  test('keeps the last good one while the key does not fit, and says so when asked', async () => {
    const own = copied(first);
    const { open, warnings } = world();
    const certificates = await open(own);
    const { serverCertificate } = certificates;
    copyFileSync(second.cert, own.cert);
    await certificates.renew();
    expect(certificates.serverCertificate).toBe(serverCertificate);
    expect(warnings[0]).toMatch(/the last ones go on .*does not belong/);
    copyFileSync(second.key, own.key);
    await certificates.renew();
    expect(certificates.serverCertificate).not.toBe(serverCertificate);
  });

  test('a look of its own complains only of what stays wrong, and once', async () => {
    const own = copied(first);
    const { lookAgain, open, warnings } = world();
    await open(own);
    copyFileSync(second.cert, own.cert);
    await lookAgain();
    expect(warnings).toEqual([]);
    await lookAgain();
    await lookAgain();
    expect(warnings).toHaveLength(1);
  });

  test('asks for another certificate three weeks before the end, once a day', async () => {
    const { open, passDays, warnings } = world();
    const certificates = await open(first);
    passDays(68);
    await certificates.renew();
    expect(warnings).toEqual([]);
    passDays(2);
    await certificates.renew();
    await certificates.renew();
    expect(warnings).toEqual([expect.stringMatching(/^the certificate ends soon.*first\.pem/)]);
    passDays(21);
    await certificates.renew();
    expect(warnings[1]).toMatch(/^the certificate has expired/);
  });
});

test('files that PowerShell wrote in UTF-16 are read', async () => {
  const [cert, key] = [first.cert, first.key].map((path) => {
    writeFileSync(`${path}.wide`, `\ufeff${readFileSync(path, 'utf8').replaceAll('\n', '\r\n')}`, 'utf16le');
    return `${path}.wide`;
  });
  await expect(world().open({ cert, key, ca: cert })).resolves.toBeInstanceOf(TlsCertificates);
});
