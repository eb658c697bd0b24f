/**
 * A node's side of `tercet attachments`: it lists and sweeps the bucket, and takes tasks to members. So the command needs no
 * credentials for the bucket, and reaches all members through one address.
 *
 * A task may take longer than a proxy waits for an answer. It therefore runs under its id, and each request waits only a while.
 */

import { failure, isErrorCode, TercetError } from '../../../core/errors/errors.ts';
import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import { BoundedMap } from '../../../core/runtime/bounded-map.ts';
import { awaitWithTimeout } from '../../../core/runtime/timeouts.ts';
import type { PeerInbox } from '../../../replication/peers/inbox.ts';
import { json, requireBodyShape } from '../../../replication/peers/json-shapes.ts';
import { PeerRequestError } from '../../../replication/peers/peer-link.ts';
import { declarePeerRequest, type PeerRequester, sendPeerRequest } from '../../../replication/peers/typed-requests.ts';
import type {
  BucketClusterState,
  BucketMaintenanceService,
  MemberTask,
  MemberTaskResponse,
  MemberTaskResults,
} from '../../../replication/services/bucket-maintenance.ts';
import { type SweepStep, sweepNotesPrefix, takeSweepStep } from '../../../storage/objects/bucket-sweep.ts';
import { contentObjectsPrefix, isBucketContent } from '../../../storage/objects/content-objects.ts';
import { type ListedObject, ObjectStoreError } from '../../../storage/objects/object-store.ts';
import type { ContentCopies } from './content-mover.ts';
import { MemberTasks, type MemberTasksContext } from './member-tasks.ts';

const taskWaitMs = 5_000;
/** A silent member must not hold up the move of each content for long. */
const locateTimeoutMs = 1_000;
const unfetchedResultsMax = 100;
const objectsPerPage = 5_000;
const stepsAtOnce = 8;

const matching = (pattern: RegExp, expected: string) =>
  json.satisfying((value): value is string => typeof value === 'string' && pattern.test(value), expected);
const count = json.satisfying((value): value is number => Number.isSafeInteger(value) && Number(value) >= 0, 'a count');
const place = json.oneOf('bucket', 'disk');
const address = { database: json.string, blob: matching(/^[0-9a-f]{64}$/, 'a SHA-256') };
const taskShape = json.unionOf<MemberTask, 'kind'>('kind', {
  watch: { watch: json.string, leaves_bucket: json.boolean },
  arrivals: { watch: json.string, skip: count },
  records: { place, after: matching(/^([0-9a-f]{2})+$/, 'the `next` of a page').optional() },
  move: { ...address, to: place, is_alone: json.boolean },
  check: address,
  locate: address,
  chunk: { ...address, index: count },
});
const memberRequestShape = json.object({ member: json.string, id: json.string, task: taskShape });
const stepShape = json.objectOf<SweepStep>({
  kind: json.oneOf('note', 'revive', 'delete'),
  name: matching(/^[0-9a-f]{32}$/, 'the name of a content'),
  notes: json.array(count),
});

const bucketTaskPeerRequest = declarePeerRequest('bucketTask', {
  request: json.object({ id: json.string, task: taskShape }),
  response: json.partOf<MemberTaskResponse & { readonly error?: { code: string; reason: string } | undefined }>({
    error: json.object({ code: json.string, reason: json.string }).optional(),
  }),
  timeoutMs: 3 * taskWaitMs,
});

interface BucketMaintenanceContext extends Omit<MemberTasksContext, 'locate' | 'signal'> {
  readonly clusterUuid: string;
  readonly inbox: PeerInbox;
  readonly transport: PeerRequester;
  readonly onDefect: (error: unknown) => void;
}

export class BucketMaintenance implements BucketMaintenanceService {
  readonly #context: BucketMaintenanceContext;
  readonly #closing = new AbortController();
  readonly #tasks: MemberTasks;
  readonly #results = new BoundedMap<string, Promise<MemberTaskResponse['result']>>(unfetchedResultsMax);

  constructor(context: BucketMaintenanceContext) {
    this.#context = context;
    const { signal } = this.#closing;
    this.#tasks = new MemberTasks({ ...context, signal, locate: (database, blob) => this.#locate(database, blob) });
    context.inbox.handleRequest(bucketTaskPeerRequest, (_, { id, task }) =>
      this.#runHere(id, task).catch((error: unknown) => {
        if (!(error instanceof TercetError)) throw error;
        return { error: { code: error.code, reason: error.reason } };
      }),
    );
  }

  close(): void {
    this.#closing.abort(failure('service_unavailable', 'It is being stopped.'));
  }

  async state(): Promise<BucketClusterState> {
    const { bucket, clock, cluster, clusterUuid } = this.#context;
    await cluster.readBarrier();
    const { location } = bucket.store();
    const { areMembersUnconfirmed, leftBehind = [], members } = cluster.status();
    if (areMembersUnconfirmed === true) throw failure('service_unavailable', 'A change of members is under way.');
    const named = members.map(({ id, name }) => ({ id, name }));
    return { cluster: clusterUuid, location, members: named, left_behind: leftBehind, now_ms: clock.now() };
  }

  listObjects(after: string): Promise<readonly ListedObject[]> {
    return explainingBucketFailure(async () => {
      const { signal } = this.#closing;
      const page: ListedObject[] = [];
      for (const prefix of [contentObjectsPrefix, sweepNotesPrefix])
        for await (const object of this.#context.bucket
          .store()
          .list(prefix, { signal, ...(after !== '' && { after }) }))
          if (page.push(object) === objectsPerPage) return page;
      return page;
    });
  }

  async sweep(request: unknown, onDeleted: (names: readonly string[]) => void): Promise<readonly string[]> {
    const { bucket, clock } = this.#context;
    const { steps } = requireBodyShape(json.object({ steps: json.array(stepShape) }), request);
    const store = await bucket.ownedStore();
    const deleted: string[] = [];
    const take = async (step: SweepStep) => {
      const isTaken = await takeSweepStep(store, step, { nowMs: clock.now(), signal: this.#closing.signal });
      if (isTaken && step.kind === 'delete') deleted.push(step.name);
    };
    await explainingBucketFailure(() => forEachConcurrently(steps, stepsAtOnce, take)).finally(
      () => deleted.length > 0 && onDeleted(deleted),
    );
    return deleted;
  }

  async askMember(request: unknown): Promise<MemberTaskResponse> {
    const { id, member, task } = requireBodyShape(memberRequestShape, request);
    return member === this.#context.self ? this.#runHere(id, task) : this.#runThere(member, { id, task });
  }

  async #runThere(member: string, request: { id: string; task: MemberTask }, timeoutMs?: number) {
    const { transport } = this.#context;
    const { error, result } = await sendPeerRequest(transport, member, bucketTaskPeerRequest, request, timeoutMs).catch(
      (cause: unknown) => {
        if (!(cause instanceof PeerRequestError)) throw cause;
        throw failure('service_unavailable', `It does not answer ${this.#context.self} (${cause.message}).`);
      },
    );
    if (error !== undefined) throw failure(isErrorCode(error.code) ? error.code : 'service_unavailable', error.reason);
    return { result };
  }

  async #runHere(id: string, task: MemberTask): Promise<MemberTaskResponse> {
    const { clock, onDefect } = this.#context;
    let running = this.#results.get(id);
    if (running === undefined) {
      running = this.#tasks.run(task);
      // The command may be gone when the task fails.
      running.catch(
        (error: unknown) => error instanceof TercetError || this.#closing.signal.aborted || onDefect(error),
      );
      this.#results.set(id, running);
    }
    const fetched = running.then(
      (result) => () => result,
      (error: unknown) => () => Promise.reject(error),
    );
    const outcome = await awaitWithTimeout(clock, taskWaitMs, fetched);
    if (outcome !== undefined) this.#results.delete(id);
    return { result: await outcome?.() };
  }

  async #locate(database: string, blob: string): Promise<ContentCopies> {
    const { cluster, random, self } = this.#context;
    const ask = async (member: string) => {
      const request = { id: random.hex(8), task: { kind: 'locate', database, blob } } as const;
      // Without an answer a move uploads the content a second time, and a repair is left to the next run.
      const response = await this.#runThere(member, request, locateTimeoutMs).catch((error: unknown) => {
        if (!(error instanceof TercetError)) throw error;
      });
      return { ...(response?.result as MemberTaskResults['locate'] | undefined), member };
    };
    const others = cluster.status().members.filter(({ name }) => name !== self);
    const answers = await Promise.all(others.map(({ name }) => ask(name)));
    const found = answers.map(({ bucket }) => bucket).filter(isBucketContent);
    return {
      inBucket: [...new Map(found.map((content) => [content.name, content])).values()],
      onDisks: answers
        .filter(({ is_on_disk }) => is_on_disk)
        .map(({ member }) => this.#readThere(member, database, blob)),
    };
  }

  async *#readThere(member: string, database: string, blob: string): AsyncGenerator<Uint8Array> {
    for (let index = 0; ; index += 1) {
      const request = { id: this.#context.random.hex(8), task: { kind: 'chunk', database, blob, index } } as const;
      let result: MemberTaskResponse['result'];
      while (result === undefined) ({ result } = await this.#runThere(member, request));
      const bytes = Buffer.from((result as MemberTaskResults['chunk']).base64, 'base64');
      if (bytes.length === 0) return;
      yield bytes;
    }
  }
}

function explainingBucketFailure<Result>(work: () => Promise<Result>): Promise<Result> {
  return work().catch((error: unknown) => {
    if (!(error instanceof ObjectStoreError)) throw error;
    throw failure(error.kind === 'unavailable' ? 'service_unavailable' : 'precondition_failed', error.message);
  });
}
