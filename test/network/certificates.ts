/**
 * Certificates for tests: an authority, and what it gives to nodes on 127.0.0.1. Node signs but has no writer for X.509, so the
 * few structures of RFC 5280 that TLS needs are encoded here, and tests need no `openssl`.
 */

import { generateKeyPairSync, type KeyObject, randomBytes, sign, X509Certificate } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

export interface Authority {
  /** Its own certificate: whoever trusts it takes those that it issues. */
  readonly ca: string;
  /** Makes a certificate and its key, in place of those of that name. Gives their files. */
  issue(name: string, options?: { readonly days?: number }): IssuedFiles;
}

export interface IssuedFiles {
  readonly cert: string;
  readonly key: string;
}

/** @param directory where all files go */
export function createAuthority(directory: string, authority = 'authority'): Authority {
  const write = (name: string, text: string | Buffer) => {
    writeFileSync(join(directory, name), text);
    return join(directory, name);
  };
  const issuer = newParty(authority);
  return {
    ca: write(`${authority}.pem`, certificate({ issuer, subject: issuer, days: 365, extension: isAuthority })),
    issue: (name, { days = 365 } = {}) => {
      const subject = newParty(name);
      return {
        cert: write(`${name}.pem`, certificate({ issuer, subject, days, extension: loopbackNames })),
        key: write(`${name}.key`, subject.privateKey.export({ type: 'pkcs8', format: 'pem' })),
      };
    },
  };
}

interface Party {
  readonly name: Buffer;
  readonly publicKey: KeyObject;
  readonly privateKey: KeyObject;
}

function newParty(name: string): Party {
  return {
    name: sequence(der(tags.set, sequence(commonName, der(tags.text, Buffer.from(name))))),
    ...generateKeyPairSync('ec', { namedCurve: 'prime256v1' }),
  };
}

interface Contents {
  readonly issuer: Party;
  readonly subject: Party;
  readonly days: number;
  readonly extension: Buffer;
}

function certificate({ issuer, subject, days, extension }: Contents): string {
  const signed = sequence(
    der(tags.version, der(tags.integer, Buffer.of(2))),
    // The first byte keeps the serial number positive.
    der(tags.integer, Buffer.of(1), randomBytes(15)),
    ecdsaWithSha256,
    issuer.name,
    sequence(time(Date.now()), time(Date.now() + days * 24 * 3_600_000)),
    subject.name,
    subject.publicKey.export({ type: 'spki', format: 'der' }),
    der(tags.extensions, sequence(extension)),
  );
  const signature = der(tags.bits, Buffer.of(0), sign('sha256', signed, issuer.privateKey));
  return new X509Certificate(sequence(signed, ecdsaWithSha256, signature)).toString();
}

const tags = {
  ...{ boolean: 0x01, integer: 0x02, bits: 0x03, bytes: 0x04, identifier: 0x06, text: 0x0c, time: 0x17 },
  ...{ sequence: 0x30, set: 0x31, hostName: 0x82, address: 0x87, version: 0xa0, extensions: 0xa3 },
};

/** One value in DER: its tag, its length in as few bytes as possible, and its content. */
function der(tag: number, ...parts: readonly Buffer[]): Buffer {
  const content = Buffer.concat(parts);
  const { length } = content;
  const size = length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
  return Buffer.concat([Buffer.of(tag, ...size), content]);
}

const sequence = (...parts: readonly Buffer[]) => der(tags.sequence, ...parts);
const identifier = (hex: string) => der(tags.identifier, Buffer.from(hex, 'hex'));

/** As `YYMMDDhhmmssZ`. */
function time(ms: number): Buffer {
  return der(tags.time, Buffer.from(`${new Date(ms).toISOString().replace(/\D/g, '').slice(2, 14)}Z`));
}

const commonName = identifier('550403');
const basicConstraints = identifier('551d13');
const subjectAltName = identifier('551d11');
const ecdsaWithSha256 = sequence(identifier('2a8648ce3d040302'));

const yes = der(tags.boolean, Buffer.of(0xff));
const isAuthority = sequence(basicConstraints, yes, der(tags.bytes, sequence(yes)));
const loopbackNames = sequence(
  subjectAltName,
  der(tags.bytes, sequence(der(tags.address, Buffer.of(127, 0, 0, 1)), der(tags.hostName, Buffer.from('localhost')))),
);
