/**
 * Loads, validates and reloads a node's TLS certificate, its key and the authorities that it trusts. The HTTPS listener
 * and all outgoing connections use them.
 *
 *   at the start   a wrong file or an expired certificate ends the start, with the file and the reason
 *   later          good files count from the next connection on; the node warns of wrong ones, and keeps the last good files
 *
 * A renewal replaces certificate and key one after the other. So the node reads files that do not fit together once more before it
 * warns. The node compares contents and not times, because links and copies change times in many ways.
 */

import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import type { Agent } from 'node:http';
import * as tls from 'node:tls';
import { OptionsError, type TlsSettings } from '../config/config.ts';
import { detectUtf16ByBom } from '../document/charsets.ts';
import { BackgroundTask } from './background-task.ts';
import type { Logger } from './logger.ts';
import type { Clock } from './ports.ts';

const reloadIntervalMs = 10_000;
const dayMs = 24 * 60 * 60 * 1_000;
/** A certificate should be renewed when this time is left, or a quarter of its whole time if that is less. */
const renewalMsMax = 21 * dayMs;

/** Gives the present options for a connection to another server. They are empty for the authorities and sockets of the system. */
export type TlsConnectOptionsSource = () => {
  readonly secureContext?: tls.SecureContext;
  /** The file from which the context was made, for other threads. */
  readonly authorities?: Buffer;
  /** The network of a test. It makes the connection in place of the caller's own agent. */
  readonly agent?: Agent;
};

export const defaultTlsConnectOptions: TlsConnectOptionsSource = () => ({});

export type TlsCertificateFiles = Omit<TlsSettings, 'isOptional'>;

export interface ServerCertificate {
  /** The certificate, followed by those of the intermediate authorities. */
  readonly cert: Buffer;
  readonly key: Buffer;
  /** Milliseconds since 1970. */
  readonly validUntilMs: number;
  /** The node asks for another certificate from this time on, in milliseconds since 1970. */
  readonly renewFromMs: number;
}

interface Material {
  readonly serverCertificate: ServerCertificate | undefined;
  readonly trusted: ReturnType<TlsConnectOptionsSource> | undefined;
}

interface CertificatesContext {
  readonly clock: Clock;
  readonly log: Logger;
}

export class TlsCertificates {
  readonly #files: TlsCertificateFiles;
  readonly #context: CertificatesContext;
  readonly #listeners: ((serverCertificate: ServerCertificate) => void)[] = [];
  readonly #task: BackgroundTask;
  #contents: readonly (Buffer | undefined)[];
  #material: Material;
  /** Why the node could not use the files when it last read them, and whether the log has it. */
  #lastFailure: { readonly reason: string; readonly isLogged: boolean } | undefined;
  #expiryWarnedAtMs = Number.NEGATIVE_INFINITY;

  /** @throws OptionsError that names the file and says what is wrong with it */
  static async open(files: TlsCertificateFiles, context: CertificatesContext): Promise<TlsCertificates> {
    return new TlsCertificates(files, context, await readCertificateFiles(files));
  }

  private constructor(
    files: TlsCertificateFiles,
    context: CertificatesContext,
    contents: readonly (Buffer | undefined)[],
  ) {
    this.#files = files;
    this.#context = context;
    this.#contents = contents;
    this.#material = parseCertificateFiles(files, contents, context.clock.now());
    this.#task = new BackgroundTask({
      clock: context.clock,
      run: () => this.#reload('when_it_stays'),
      onFailure: (err) => context.log.error({ err }, 'a defect in reading the certificates'),
      pace: { afterMs: reloadIntervalMs },
    });
    if (contents.every((content) => content === undefined)) return;
    this.#warnOfExpiry();
    this.#task.start();
  }

  readonly tlsOptions: TlsConnectOptionsSource = () => this.#material.trusted ?? {};

  /** Undefined when this node speaks HTTP. */
  get serverCertificate(): ServerCertificate | undefined {
    return this.#material.serverCertificate;
  }

  onRenewed(listener: (serverCertificate: ServerCertificate) => void): void {
    this.#listeners.push(listener);
  }

  /** Reads the files again now, and warns of wrong ones at once. */
  async renew(): Promise<void> {
    await this.#reload('at_once');
  }

  close(): void {
    void this.#task.close();
  }

  async #reload(warnWhen: 'at_once' | 'when_it_stays'): Promise<void> {
    const { clock, log } = this.#context;
    try {
      const contents = await readCertificateFiles(this.#files);
      if (!areEqual(contents, this.#contents)) {
        this.#material = parseCertificateFiles(this.#files, contents, clock.now());
        this.#contents = contents;
        const { serverCertificate } = this.#material;
        if (serverCertificate !== undefined) for (const listener of this.#listeners) listener(serverCertificate);
        log.info({ ...this.#files, ...expiryLogFields(serverCertificate) }, 'the certificates were read again');
        this.#expiryWarnedAtMs = Number.NEGATIVE_INFINITY;
      }
      this.#lastFailure = undefined;
    } catch (error) {
      if (!(error instanceof OptionsError)) throw error;
      const { message: reason } = error;
      const isKnown = this.#lastFailure?.reason === reason;
      const wasLogged = isKnown && this.#lastFailure?.isLogged === true;
      const mustLog = warnWhen === 'at_once' || (isKnown && !wasLogged);
      if (mustLog) log.warn({ reason }, 'the new certificates cannot be used, and the last ones go on');
      this.#lastFailure = { reason, isLogged: wasLogged || mustLog };
    }
    this.#warnOfExpiry();
  }

  /** Warns when the certificate ends soon or has expired, once a day. */
  #warnOfExpiry(): void {
    const { clock, log } = this.#context;
    const { serverCertificate } = this.#material;
    const now = clock.now();
    if (serverCertificate === undefined || now < serverCertificate.renewFromMs || now < this.#expiryWarnedAtMs + dayMs)
      return;
    this.#expiryWarnedAtMs = now;
    const text = now < serverCertificate.validUntilMs ? 'the certificate ends soon' : 'the certificate has expired';
    log.warn({ file: this.#files.cert, ...expiryLogFields(serverCertificate) }, `${text}: put a new one in its place`);
  }
}

function expiryLogFields(serverCertificate: ServerCertificate | undefined): object {
  return serverCertificate === undefined ? {} : { validUntil: new Date(serverCertificate.validUntilMs).toISOString() };
}

function readCertificateFiles({ ca, cert, key }: TlsCertificateFiles): Promise<readonly (Buffer | undefined)[]> {
  return Promise.all([readNamed(cert, '--tls-cert'), readNamed(key, '--tls-key'), readNamed(ca, '--tls-ca')]);
}

async function readNamed(path: string | undefined, flag: string): Promise<Buffer | undefined> {
  if (path === undefined) return undefined;
  return readFile(path).catch((error: Error) => {
    throw new OptionsError(`Cannot read ${path} (${flag}): ${error.message}.`);
  });
}

function areEqual(left: readonly (Buffer | undefined)[], right: readonly (Buffer | undefined)[]): boolean {
  return left.every((content, index) => content === undefined || right[index]?.equals(content) === true);
}

/** @throws OptionsError */
function parseCertificateFiles(
  files: TlsCertificateFiles,
  [cert, key, ca]: readonly (Buffer | undefined)[],
  nowMs: number,
): Material {
  return {
    serverCertificate:
      cert && key && checkServerCertificate(files, { cert: plainPem(cert), key: plainPem(key) }, nowMs),
    trusted: ca && { secureContext: createTlsContextWithCa(`${files.ca} (--tls-ca)`, ca), authorities: ca },
  };
}

/** PowerShell writes files in UTF-16, which OpenSSL does not read. */
function plainPem(bytes: Buffer): Buffer {
  const encoding = detectUtf16ByBom(bytes);
  return encoding === undefined ? bytes : Buffer.from(new TextDecoder(encoding).decode(bytes));
}

function checkServerCertificate(
  files: TlsCertificateFiles,
  { cert, key }: Pick<ServerCertificate, 'cert' | 'key'>,
  nowMs: number,
): ServerCertificate {
  const certFile = `${files.cert} (--tls-cert)`;
  const keyFile = `${files.key} (--tls-key)`;
  const certificate = attempt(`${certFile} holds no certificate in PEM form`, () => new X509Certificate(cert));
  const [from, until] = [Date.parse(certificate.validFrom), Date.parse(certificate.validTo)];
  if (nowMs > until)
    throw new OptionsError(`The certificate in ${certFile} has expired on ${certificate.validTo}: renew it.`);
  if (nowMs < from) {
    throw new OptionsError(
      `The certificate in ${certFile} is valid from ${certificate.validFrom} on only: correct the clock, or wait.`,
    );
  }
  const privateKey = attempt(`${keyFile} holds no private key in PEM form without a password`, () =>
    createPrivateKey(key),
  );
  if (!certificate.checkPrivateKey(privateKey)) {
    throw new OptionsError(
      `The key in ${keyFile} does not belong to the certificate in ${certFile}: name the two that were made together.`,
    );
  }
  attempt(`${certFile} cannot be used`, () => tls.createSecureContext({ cert, key }));
  const renewalMs = Math.min(renewalMsMax, (until - from) / 4);
  return { cert, key, validUntilMs: until, renewFromMs: until - renewalMs };
}

/** @param name how errors name the file @throws OptionsError */
export function createTlsContextWithCa(name: string, ca: Buffer): tls.SecureContext {
  const own =
    plainPem(ca)
      .toString('latin1')
      .match(/-----BEGIN [^-]+-----[^-]+-----END [^-]+-----/g) ?? [];
  if (own.length === 0) throw new OptionsError(`${name} holds no certificate in PEM form.`);
  for (const each of own) attempt(`${name} holds a certificate that cannot be read`, () => new X509Certificate(each));
  // The option `ca` replaces the authorities of the system, so it has to contain them too.
  return tls.createSecureContext({ ca: [...tls.getCACertificates('default'), ...own] });
}

/** For a command, which reads the file of `--tls-ca` only once. @throws OptionsError */
export function readTlsConnectOptions(caPath: string | undefined): TlsConnectOptionsSource {
  if (caPath === undefined) return defaultTlsConnectOptions;
  let ca: Buffer;
  try {
    ca = readFileSync(caPath);
  } catch (error) {
    throw new OptionsError(`Cannot read ${caPath} (--tls-ca): ${(error as Error).message}.`);
  }
  const secureContext = createTlsContextWithCa(`${caPath} (--tls-ca)`, ca);
  return () => ({ secureContext });
}

function attempt<Result>(failed: string, work: () => Result): Result {
  try {
    return work();
  } catch (error) {
    throw new OptionsError(`${failed} (${(error as Error).message}).`);
  }
}
