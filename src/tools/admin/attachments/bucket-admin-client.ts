/** The requests of `tercet attachments` to `/_attachments`, for moves, checks and sweeps. */

import { randomUUID } from 'node:crypto';
import type {
  BucketClusterState,
  ContentPlace,
  ContentRecordPage,
  MemberTask,
  MemberTaskResults,
} from '../../../replication/services/bucket-maintenance.ts';
import type { SweepStep } from '../../../storage/objects/bucket-sweep.ts';
import type { ListedObject } from '../../../storage/objects/object-store.ts';
import { NodeAdminRequestError, type RunningNodeClient } from '../running-node-client.ts';

const timeoutMs = 120_000;

/** A reason why a command cannot end its work. */
export class AttachmentCommandBlocker extends NodeAdminRequestError {
  /** Whether the cause may pass by itself, so that another run can help. */
  readonly isTransient: boolean;

  constructor(message: string, { isTransient }: { readonly isTransient: boolean }) {
    super(message);
    this.isTransient = isTransient;
  }
}

/** The methods throw AttachmentCommandBlocker when a node refuses, and NodeAdminRequestError when none can be asked. */
export class BucketAdminClient {
  readonly #node: RunningNodeClient;

  constructor(node: RunningNodeClient) {
    this.#node = node;
  }

  state(): Promise<BucketClusterState> {
    return this.#call('');
  }

  /** @throws AttachmentCommandBlocker unless the cluster has the members of `before`, and no other node can return with data */
  async requireSameMembers(before: BucketClusterState): Promise<void> {
    requireNoneLeftBehind(before);
    const after = await this.state();
    requireNoneLeftBehind(after);
    const [first, second] = [before, after].map(({ members }) => String(members.map(({ id }) => id).sort()));
    if (first !== second)
      throw new AttachmentCommandBlocker('The members of the cluster have changed meanwhile.', { isTransient: true });
  }

  async setUploads(enabled: boolean): Promise<void> {
    await this.#call('/uploads', { enabled });
  }

  takeOver(): Promise<{ readonly location: string; readonly former: string }> {
    return this.#call('/take_over', {});
  }

  async *objects(): AsyncGenerator<readonly ListedObject[]> {
    for (let after = ''; ;) {
      const { objects } = await this.#call<{ objects: ListedObject[] }>(`/objects?after=${encodeURIComponent(after)}`);
      if (objects.length === 0) return;
      yield objects;
      after = objects.at(-1)!.name;
    }
  }

  /** Without steps, it only confirms that the cluster owns the bucket. `deleted` has the names of contents. */
  sweep(
    steps: readonly SweepStep[],
  ): Promise<{ readonly deleted: readonly string[]; readonly keeps_versions?: boolean }> {
    return this.#call('/sweep', { steps });
  }

  async ask<Task extends MemberTask>(member: string, task: Task): Promise<MemberTaskResults[Task['kind']]> {
    const request = { member, id: randomUUID(), task };
    for (;;) {
      const { result } = await this.#call<{ result?: MemberTaskResults[Task['kind']] }>('/member', request, member);
      if (result !== undefined) return result;
    }
  }

  async *records(member: string, place: ContentPlace): AsyncGenerator<ContentRecordPage> {
    let after: string | undefined;
    do {
      const page = await this.ask(member, { kind: 'records', place, after });
      yield page;
      after = page.next;
    } while (after !== undefined);
  }

  /** @returns a function that ends the watch, and gives the names in the bucket that have reached the member since */
  async watch(member: string, { leavesBucket }: { readonly leavesBucket: boolean }): Promise<() => Promise<string[]>> {
    const watch = randomUUID();
    await this.ask(member, { kind: 'watch', watch, leaves_bucket: leavesBucket });
    return async () => {
      const all: string[] = [];
      for (;;) {
        const { names } = await this.ask(member, { kind: 'arrivals', watch, skip: all.length });
        if (names.length === 0) return all;
        all.push(...names);
      }
    };
  }

  async #call<Result>(path: string, body?: object, member?: string): Promise<Result> {
    try {
      return await this.#node.json(body ? 'POST' : 'GET', `/_attachments${path}`, { timeoutMs, ...(body && { body }) });
    } catch (error) {
      if (!(error instanceof NodeAdminRequestError)) throw error;
      if (error.answer?.error === 'illegal_database_name')
        throw new NodeAdminRequestError(`${this.#node.url} runs a release without buckets: upgrade all nodes.`);
      if (!error.isFromNodeWith(412, 500, 503, 507)) throw error;
      const { reason, status } = error.answer!;
      throw new AttachmentCommandBlocker(member ? `${member}: ${reason}` : reason, { isTransient: status === 503 });
    }
  }
}

function requireNoneLeftBehind({ left_behind: [node] }: BucketClusterState): void {
  if (node === undefined) return;
  const reason = `${node} was left behind by a forced promotion, and may name contents: start it, or run "tercet node remove ${node}".`;
  throw new AttachmentCommandBlocker(reason, { isTransient: false });
}

export function damagedRecordBlocker(member: string, description: string): AttachmentCommandBlocker {
  const reason = `The disk of ${member} has damaged ${description}, which may name a content: "tercet status" follows its repair.`;
  return new AttachmentCommandBlocker(reason, { isTransient: true });
}
