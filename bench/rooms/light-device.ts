/**
 * A device without a replica, of which one process can run thousands. It makes a device's requests: it pulls, waits at `_news`, pulls
 * again when a batch does not follow its cursor, and pushes. It stores nothing, and applies no delta.
 */

import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { request } from 'node:http';
import type { ChangeBatch, StreamCursor } from '../../src/core/sync/change-batches.ts';
import type { DocumentDelta } from '../../src/core/sync/document-delta.ts';
import { ChangeNotificationStream } from '../../src/sdk/client/live/change-notification-stream.ts';
import { readResponseText } from '../../src/sdk/client/requests/response-lines.ts';
import { queryText } from '../../src/sdk/client/requests/url-paths.ts';
import { documentOf } from '../delivery/content.ts';
import { type HostAndPort, HttpConnection, requestText } from '../http-connection.ts';

/** A node closes a connection that rests for long. */
const restMsMax = 3_000;
const { text } = documentOf(300);

/** The devices at one node share the connections for their requests. Each has its own for waiting. */
export class RequestPool {
  readonly address: HostAndPort;
  readonly #resting: { readonly connection: HttpConnection; readonly sinceMs: number }[] = [];

  constructor(address: HostAndPort) {
    this.address = address;
  }

  async post(path: string, json: object): Promise<string> {
    while (this.#resting[0] && this.#resting[0].sinceMs < performance.now() - restMsMax)
      this.#resting.shift()!.connection.close();
    const connection = this.#resting.pop()?.connection ?? (await HttpConnection.open(this.address, true));
    const { body = '', status } = await connection.send(requestText('POST', path, JSON.stringify(json)));
    this.#resting.push({ connection, sinceMs: performance.now() });
    if (status >= 300) throw new Error(`POST ${path} was answered ${status}: ${body}`);
    return body;
  }
}

export interface LightDeviceOptions {
  readonly pool: RequestPool;
  readonly database: string;
  /** Of the one document that this device edits. */
  readonly id: string;
  readonly onRevision: (revision: string) => void;
  readonly onPull: () => void;
  readonly onError: (error: unknown) => void;
}

export class LightDevice {
  readonly #options: LightDeviceOptions;
  #position: string | undefined;
  #cursor: StreamCursor | undefined;
  /** Notifications wait for a pull that is on its way. */
  #work = Promise.resolve();
  #isPullQueued = false;
  #generation = 0;
  #digests: readonly string[] = [];
  close = () => {};

  constructor(options: LightDeviceOptions) {
    this.#options = options;
  }

  /** Resolves when the node has answered the waiting request. */
  async connect(): Promise<void> {
    const { database, onError, pool } = this.#options;
    await this.#pull();
    const positions = () => ({ [database]: this.#position });
    await new Promise<void>((resolve, reject) => {
      const notifications = new ChangeNotificationStream({
        timing: { heartbeatMs: 20_000, pollMs: 20_000, renewalMs: 300_000 },
        async *open({ databases, subscriptions }, signal, { continuations, query, read }) {
          const path = `/_news${queryText({ ...query, timeout: 300_000 })}`;
          const headers = { 'content-type': 'application/json' };
          const sent = request({ ...pool.address, method: 'POST', path, headers, signal, agent: false });
          const body = {
            databases,
            continuations,
            subscriptions: JSON.stringify(subscriptions),
            positions: positions(),
          };
          const [response] = await once(sent.end(JSON.stringify(body)), 'response');
          if (response.statusCode !== 200)
            throw new Error(`_news was answered ${response.statusCode}: ${await readResponseText(response)}`);
          // The response fails with the same error.
          sent.on('error', () => {});
          resolve();
          yield* read(response);
        },
        shouldReconnect(error) {
          reject(error);
          onError(error);
          return false;
        },
      });
      this.close = notifications.listen(JSON.stringify({ database, format: 'sync' }), (news) => {
        const batch = news && 'changes' in news ? news : undefined;
        if (this.#isPullQueued && !batch) return;
        this.#isPullQueued ||= !batch;
        this.#work = this.#work.then(() => this.#take(batch)).catch(onError);
      });
    });
  }

  /** Makes the next revision of this device's document, and sends it whole. */
  edit(): { readonly revision: string; readonly sent: Promise<void> } {
    const { database, id, pool } = this.#options;
    const count = ++this.#generation;
    this.#digests = [randomUUID().replaceAll('-', ''), ...this.#digests.slice(0, 1)];
    const revision = `${count}-${this.#digests[0]}`;
    const docs = [{ _id: id, _revisions: { start: count, ids: this.#digests }, count, text }];
    const device = { fields: true, ages: { [`${revision} ${id}`]: 0 } };
    const sent = pool.post(`/${database}/_bulk_docs`, { new_edits: false, device, docs }).then((refused) => {
      if (JSON.parse(refused).length > 0) throw new Error(`a push was refused: ${refused}`);
    });
    return { revision, sent };
  }

  async #take(batch: ChangeBatch | undefined): Promise<void> {
    const cursor = this.#cursor;
    if (!batch || batch.stream !== cursor?.stream || batch.from > cursor.to) return this.#pull();
    if (batch.to <= cursor.to) return;
    [this.#cursor, this.#position] = [batch, batch.position];
    for (const change of batch.changes) this.#show(change as DocumentDelta);
  }

  async #pull(): Promise<void> {
    const { database, onPull, pool } = this.#options;
    this.#isPullQueued = false;
    onPull();
    const body = { position: this.#position, ids: [], fine: true, partial: true, fields: true, deltas: true };
    const lines = (await pool.post(`/${database}/_sync`, body)).trim().split('\n');
    for (const line of lines.map((each) => JSON.parse(each))) {
      if ('id' in line) this.#show(line);
      else if ('position' in line) [this.#cursor, this.#position] = [line.cursor, line.position];
    }
  }

  #show({ versions }: DocumentDelta): void {
    for (const { rev } of versions) this.#options.onRevision(rev);
  }
}
