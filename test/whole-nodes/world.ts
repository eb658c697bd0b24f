/** What steps work with: the machines, the databases with their models, and the ways to a node that people and operators have. */

import { SeededRandom } from '../../simulation/random.ts';
import { batchReader, showingLines, type Traffic } from '../network/traffic.ts';
import type { DatabaseLayout, Layout } from './layout.ts';
import { Bucket } from './machines/bucket.ts';
import { admin, Cluster } from './machines/cluster.ts';
import type { HeldTime } from './machines/held-time.ts';
import type { Host, Surroundings } from './machines/host.ts';
import { Network } from './machines/network.ts';
import { type AuditLine, AuditLog } from './model/audit-log.ts';
import { BrokenPromise, type Excuse, type Law } from './model/broken-promise.ts';
import { Card } from './model/card.ts';
import { Contact } from './model/contact.ts';
import { Documents, type Revision } from './model/documents.ts';
import { checkRefusal } from './model/refusals.ts';
import { Rights } from './model/rights.ts';

/** Anna creates the shared databases. Cleo is a guest in them, who comes and goes. Eve never has a right. */
export const people = ['anna', 'ben', 'cleo', 'eve'] as const;
export type Person = (typeof people)[number];

export interface Database extends DatabaseLayout {
  readonly name: string;
  readonly documents: Documents;
  readonly card: Card;
  readonly rights: Rights;
}

export interface Answer {
  /** 0: no answer came. */
  readonly status: number;
  readonly json: ReturnType<typeof JSON.parse>;
}

/**
 * The end of a run has these phases. In `send` the cluster is well, and clients hand over what they still have. In `check` the
 * replicas agree. `close` ends the clients, and also follows a failure. In `destroy` a step has the cluster for itself.
 */
export type Phase = 'send' | 'check' | 'close' | 'destroy';

const answerMsMax = 30_000;
/** Longer than anything that the manual lets a cluster take by itself: a switch is rolled back after five minutes. */
const recoveryMsMax = 400_000;
/** A node is down, lacks its peers, or has not heard of a new database. */
const statusesOfFaults = [0, 404, 503];

export function credentialsOf(who: Person | 'admin') {
  return who === 'admin' ? admin : { name: who, password: `${who}'s password` };
}

export class World {
  readonly seed: number;
  readonly time: HeldTime;
  readonly network: Network;
  readonly surroundings: Surroundings;
  readonly cluster: Cluster;
  readonly contact: Contact;
  /** Nodes use it only in a run that {@link hasBucket}. */
  readonly bucket: Bucket;
  readonly databases: Database[] = [];
  /** For the files of commands. */
  readonly directory: string;
  /** What has happened, for people. */
  readonly story: string[] = [];
  onLine: ((line: string) => void) | undefined;
  readonly excuses: Excuse[] = [];
  /** Rejects with the first promise that is broken. */
  readonly broken: Promise<never>;
  readonly offline = new Set<Person>();
  /** Of each device and live feed. */
  readonly traffic: Traffic[] = [];
  readonly endings: Readonly<Record<Phase, (() => unknown)[]>> = { send: [], check: [], close: [], destroy: [] };
  readonly #auditLog: AuditLog;
  readonly #kept = new Map<string, unknown>();
  #break: (error: BrokenPromise) => void = () => {};
  #tokens = 0;

  constructor(time: HeldTime, seed: number, { regions }: Layout, directory: string, { hasLevelDb = false } = {}) {
    const random = new SeededRandom(seed);
    this.seed = seed;
    this.time = time;
    this.contact = new Contact(time.monotonic);
    this.directory = directory;
    this.broken = new Promise((_, reject) => {
      this.#break = reject;
    });
    this.#auditLog = new AuditLog(admin.name);
    this.network = new Network(time, random.fork('network'));
    this.bucket = new Bucket(directory, time, random.fork('bucket'));
    this.surroundings = {
      time,
      bucket: this.bucket,
      hasLevelDb,
      directory,
      network: this.network,
      random: random.fork('machines'),
      onLog: (host, level, message, { err, ...fields }: { readonly err?: Error; readonly brought?: number }) => {
        const line = `${host} logs: ${message} ${JSON.stringify(fields)} ${(level === 'error' ? err?.stack : err) ?? ''}`;
        this.say(line);
        if (message.endsWith('was handed back') && fields.brought) this.contact.handedBackAtMs = time.monotonic();
        if (level === 'error') this.fail(new BrokenPromise('nodes log no error', line));
        try {
          if (message === 'audit') this.#auditLog.see(fields as AuditLine);
        } catch (error) {
          this.fail(error);
        }
      },
    };
    this.cluster = new Cluster(regions, this.surroundings);
  }

  get hasBucket(): boolean {
    return this.cluster.options.attachments !== undefined;
  }

  say(line: string): void {
    const told = `${(this.time.ranMs / 1_000).toFixed(3).padStart(8)}  ${line.replaceAll(this.directory, '.')}`;
    this.story.push(told);
    this.onLine?.(told);
  }

  readonly fail = (error: unknown): void => {
    const detail = (error instanceof Error && error.stack) || String(error);
    this.#break(error instanceof BrokenPromise ? error : new BrokenPromise('nothing throws unexpectedly', detail));
  };

  /** State that the steps of one kind share during a run. */
  keep<Kept>(key: string, make: () => Kept): Kept {
    if (!this.#kept.has(key)) this.#kept.set(key, make());
    return this.#kept.get(key) as Kept;
  }

  /** Undefined: the run has no database for this step. */
  pickDatabase(random: SeededRandom, isFit: (database: Database) => boolean): Database | undefined {
    const fit = this.databases.filter(isFit);
    return fit.length > 0 ? random.pick(fit) : void this.say('no database fits this step');
  }

  addDatabase(name: string, layout: DatabaseLayout): void {
    const count = (excuse: Excuse) => void this.excuses.push(excuse);
    const ledger = { contact: this.contact, count, nowMs: this.time.monotonic, newToken: () => `t${++this.#tokens}` };
    const documents = new Documents(name, layout.replication, ledger);
    const rights = new Rights(name, ['anna', 'ben'], count);
    this.databases.push({ ...layout, name, documents, card: new Card(name, count), rights });
  }

  /** Checks a revision that a node has shown. */
  see({ documents, hasValidation, name, replication }: Database, revision: Revision): void {
    documents.see(revision);
    // Without `fields`, no function judges the merge of a node, so even a harmless one breaks the promise.
    const isUnjudged = () => replication.fields === undefined && documents.isMergedByNode(revision);
    if (hasValidation && (Number(revision.a) + Number(revision.b) > 1 || isUnjudged()))
      throw new BrokenPromise('validation holds', `${name} shows ${JSON.stringify(revision)}`);
  }

  /** The `fetch` of a person's programs. The model sees each answer. */
  fetchOf(who: Person | 'admin'): typeof fetch {
    return async (url, init) => {
      const judge = this.watchRequest(who, init?.method ?? 'GET', String(url));
      const target = new URL(String(url));
      const { address, answered } = this.#auditLog.watch(credentialsOf(who).name, target, init ?? {});
      const answer = await this.cluster.fetch(url, { ...init, remoteAddress: address });
      judge(answer, answer.status === 500 ? await answer.clone().text().catch(String) : '');
      try {
        answered(answer);
      } catch (error) {
        this.fail(error);
      }
      return target.pathname === '/_news' && answer.ok ? this.#watchBatches(who, init?.body, answer) : answer;
    };
  }

  /** To be called before a request or a socket's call. @returns a function that judges the answer @throws if the person is offline */
  watchRequest(who: Person | 'admin', method: string, url: string) {
    this.#requireOnline(who);
    const [, name, rest] = new URL(url).pathname.split('/');
    const isGuarded = who !== 'admin' && rest !== '_join';
    const rights = isGuarded ? this.databases.find((database) => database.name === name)?.rights : undefined;
    const succeeded = rights?.watch(who, `${method} ${url}`);
    return ({ ok, status }: Pick<Response, 'ok' | 'status'>, text: string): void => {
      try {
        if (ok) succeeded?.();
        if (status === 500) throw new BrokenPromise('no request gets 500', `${method} ${url}: ${text}`);
      } catch (error) {
        this.fail(error);
      }
    };
  }

  #requireOnline(who: Person | 'admin'): void {
    if (who !== 'admin' && this.offline.has(who)) throw new TypeError('fetch failed', { cause: new Error('offline') });
  }

  /** The model judges each batch like the answer to a request of that moment. */
  #watchBatches(who: Person | 'admin', requestBody: unknown, answer: Response): Response {
    const read = batchReader(requestBody);
    return showingLines(answer, (line) => {
      this.#requireOnline(who);
      try {
        const batch = read(line);
        const database = this.databases.find(({ name }) => name === batch?.database);
        if (database === undefined) return;
        if (who !== 'admin') database.rights.watch(who, `read ${line}`)();
        for (const { doc } of batch!.changes as { doc?: Revision }[]) if (doc) database.documents.seeInBatch(doc);
      } catch (error) {
        this.fail(error);
      }
    });
  }

  /**
   * @param line the method and the path, as in `PUT /shop/lamp`
   * @param authorization by default, the person's password
   */
  async ask(who: Person | 'admin', host: Host, line: string, body?: unknown, authorization?: string): Promise<Answer> {
    const [method = '', path] = line.split(' ');
    const { name, password } = credentialsOf(who);
    try {
      const answer = await this.fetchOf(who)(`${host.url}${path}`, {
        method,
        headers: {
          authorization: authorization ?? `Basic ${btoa(`${name}:${password}`)}`,
          'content-type': 'application/json',
          accept: 'application/json',
        },
        body: body === undefined ? null : JSON.stringify(body),
        signal: AbortSignal.timeout(answerMsMax),
      });
      const isJson = answer.headers.get('content-type')?.startsWith('application/json');
      return { status: answer.status, json: await (isJson ? answer.json() : answer.text()) };
    } catch (error) {
      if (error instanceof SyntaxError) throw error;
      return { status: 0, json: { error: String(error) } };
    }
  }

  /** Repeats an attempt until it has no complaint. */
  async eventually(law: Law, attempt: () => Promise<string | undefined>): Promise<void> {
    const beganAtMs = this.time.ranMs;
    for (let complaint = await attempt(); complaint !== undefined; complaint = await attempt()) {
      const waitedMs = this.time.ranMs - beganAtMs;
      if (waitedMs > recoveryMsMax) throw new BrokenPromise(law, complaint);
      await this.time.wait(100 + waitedMs / 4);
    }
  }

  /** Like {@link eventually}, for a command. Its complaint is its output, which a fault must explain. */
  despiteFaults(attempt: () => Promise<string | undefined>): Promise<void> {
    return this.eventually('the cluster recovers', async () => {
      const beganAtMs = this.time.monotonic();
      const complaint = await attempt();
      if (complaint !== undefined) checkRefusal(this.contact, complaint, beganAtMs);
      return complaint;
    });
  }

  /** Repeats a request at one member after the other, until it succeeds or gets the `other` status. */
  insist(who: Person | 'admin', line: string, body?: unknown, other?: number): Promise<Answer> {
    return this.askUntil((answer) => isOk(answer) || answer.status === other, who, line, body);
  }

  /** Repeats a request at one member after the other, until its answer is as wanted. A refusal needs a fault that explains it. */
  async askUntil(
    isWanted: (answer: Answer) => boolean,
    who: Person | 'admin',
    line: string,
    body?: unknown,
  ): Promise<Answer> {
    const { members } = this.cluster;
    let [answer, attempts]: [Answer | undefined, number] = [undefined, 0];
    await this.eventually('the cluster recovers', async () => {
      const beganAtMs = this.time.monotonic();
      answer = await this.ask(who, members[attempts++ % members.length]!, line, body);
      if (isWanted(answer)) return undefined;
      const complaint = `${line}: ${textOf(answer)}`;
      const isOffline = answer.status === 0 && who !== 'admin' && this.offline.has(who);
      const isOfFault = statusesOfFaults.includes(answer.status) && this.contact.wasDisturbed(beganAtMs);
      if (isOk(answer) || isOffline || isOfFault) return complaint;
      throw new BrokenPromise('the cluster recovers', `No fault explains this: ${complaint}`);
    });
    return answer!;
  }
}

export function isOk({ status }: Answer): boolean {
  return status >= 200 && status < 300;
}

export function textOf({ json, status }: Answer): string {
  return `${status} ${JSON.stringify(json)}`;
}
