/**
 * Brings the writes that only a deposed leader had to the present leader. This runs on the deposed one.
 *
 *     a batch ─► taken
 *             ─► a content is missing there ─► the content ─► the batch's rest again
 *             ─► cannot be taken            ─► stays on this node, in NAME-local-…, and the log says which document
 *             ─► the database is unknown    ─► the same, if it is one that only this side created; else the group dropped it
 *             ─► it has another strategy    ─► a replica on this node, which moves into the database as after any missed switch
 *
 * If no leader can be asked, all writes are offered again later. No other failure holds up the batches that follow.
 */

import type { Database } from '../../database/database.ts';
import type { Databases } from '../../database/databases.ts';
import type { Catalog } from '../../log/catalog/catalog.ts';
import type { LoggedRevision } from '../../log/catalog/commands.ts';
import { referenceOf } from '../../log/catalog/feed-lineage.ts';
import { formerLogOf, type KnownDatabase } from '../../log/catalog/former-log.ts';
import { storedAttachment } from '../../log/catalog/log-turns.ts';
import { identityOf } from '../../log/catalog/replication-choice.ts';
import { nameAside } from '../../log/catalog/set-aside.ts';
import type { CommittedEntry } from '../../log/group/group.ts';
import type { Log } from '../../runtime/log.ts';
import type { Store } from '../../store/store.ts';
import { type ContentPart, LateContents } from './late-contents.ts';
import { worthRecovering } from './recovery.ts';
import type { Late, LateAnswer, NotTaken } from './recovery-codec.ts';

export interface BringingBackContext {
  readonly catalog: Catalog;
  readonly databases: Databases;
  readonly store: Store;
  readonly log: Log;
  /** Asks the present leader, wherever it is. @throws when there is none, or it does not answer */
  readonly ask: (late: Late) => Promise<LateAnswer>;
}

/** The number of attachment chunks that are sent together, and share an fsync. */
const chunksAtOnce = 8;

/** @param lineage see {@link worthRecovering} */
export async function bringBack(
  context: BringingBackContext,
  entries: readonly CommittedEntry[],
  { epoch, lineage }: { readonly epoch: number; readonly lineage: number | undefined },
): Promise<void> {
  const { catalog, databases, log, store } = context;
  // A fetched state may just be replacing the data here, and the entries left the log with it. This waits until that is done.
  await catalog.log.alone(async () => undefined);
  const former = formerLogOf(store, epoch);
  const common = former?.through.term === epoch ? former.through.index : 0;
  const own = entries.filter(({ index }) => index > common);
  const present = () =>
    [...catalog.names()].flatMap(([reference, name]) => {
      const all = [{ reference, identity: identityOf(databases, name) }, ...(databases.replication(name).past ?? [])];
      return all.map((each) => [each.reference, { name, identity: each.identity }] as const);
    });
  const known = new Map<number, KnownDatabase>(former?.databases ?? present());
  const contents = new LateContents(entries);
  const sum = { brought: 0, keptHere: 0 };
  for (const { database, revisions, staysHere } of worthRecovering(own, epoch, lineage)) {
    const meant = known.get(database);
    // The group has dropped this database since.
    if (meant === undefined) continue;
    const batch = new LateBatch(context, { epoch, meant, contents });
    const { brought, keptHere } = await (staysHere ? batch.keepHere(revisions) : batch.bring(revisions));
    sum.brought += brought;
    sum.keptHere += keptHere;
  }
  log.warn({ epoch, ...sum }, 'the part of an epoch that only this node had was handed back');
}

interface BatchOptions {
  readonly epoch: number;
  readonly meant: KnownDatabase;
  readonly contents: LateContents;
}

interface Counts {
  readonly brought: number;
  readonly keptHere: number;
}

class LateBatch {
  readonly #context: BringingBackContext;
  readonly #options: BatchOptions;

  constructor(context: BringingBackContext, options: BatchOptions) {
    this.#context = context;
    this.#options = options;
  }

  async bring(revisions: readonly LoggedRevision[]): Promise<Counts> {
    const replica = this.#replica();
    const isSwitched = replica !== undefined && !this.#context.catalog.carries(replica.name);
    const except = await (isSwitched ? this.#moveIn(replica.name, revisions) : this.#offer(revisions));
    if (except === 'unknown_database') {
      const aside = this.#aside();
      if (aside !== undefined) await this.#keep(aside, revisions);
      return { brought: 0, keptHere: aside === undefined ? 0 : revisions.length };
    }
    for (const { id, reason } of except) {
      const aside = this.#aside() ?? (await this.#context.databases.create(this.#asideName));
      await this.#keep(
        aside,
        revisions.filter((revision) => revision.id === id),
      );
      this.#context.log.error(
        { database: this.#options.meant.name, document: id, reason, keptIn: aside.name },
        'a late write that the group cannot take is kept on this node',
      );
    }
    return { brought: revisions.length - except.length, keptHere: except.length };
  }

  async keepHere(revisions: readonly LoggedRevision[]): Promise<Counts> {
    const aside = this.#aside() ?? (await this.#context.databases.create(this.#asideName));
    await this.#keep(aside, revisions);
    this.#context.log.error(
      { database: this.#options.meant.name, documents: revisions.length, keptIn: aside.name },
      'transactions that a forced membership gave up are kept on this node',
    );
    return { brought: 0, keptHere: revisions.length };
  }

  /** Offers revisions to the leader. Returns those that it cannot take, even with all contents that are here. */
  async #offer(revisions: readonly LoggedRevision[]): Promise<readonly NotTaken[] | 'unknown_database'> {
    const answer = await this.#write(revisions);
    if (answer.kind === 'unknown_database') return answer.kind;
    const incomplete = new Set(answer.except.flatMap(({ id, missing }) => (missing.length > 0 ? [id] : [])));
    if (incomplete.size === 0) return answer.except;
    for (const blob of new Set(answer.except.flatMap(({ missing }) => missing))) await this.#send(blob);
    const again = await this.#write(revisions.filter(({ id }) => incomplete.has(id)));
    if (again.kind === 'unknown_database') return again.kind;
    return [...answer.except.filter(({ id }) => !incomplete.has(id)), ...again.except];
  }

  /** Lets revisions move into a database that has no single leader any more. Returns those whose attachments are not here. */
  async #moveIn(into: string, revisions: readonly LoggedRevision[]): Promise<readonly NotTaken[]> {
    const { databases } = this.#context;
    const isHere = ({ blob }: { readonly blob: string }) => {
      const [part] = this.#contentOf(blob);
      return part !== undefined;
    };
    const whole = revisions.filter(({ attachments }) => attachments.every(isHere));
    // A replica that moves in is deleted at the end of its feed, so it gets its revisions first.
    const name = `${this.#asideName}-late`;
    await this.#keep(databases.has(name) ? databases.get(name) : await databases.create(name), whole);
    const { identity } = this.#options.meant;
    const moving = { strategy: 'multi-leader', movesInto: into, movesIntoIdentity: identity } as const;
    await databases.setAside(name, nameAside(into, databases.get(name).incarnation), moving);
    const reason = 'The content of an attachment is not here.';
    return revisions.flatMap((each) => (whole.includes(each) ? [] : { id: each.id, reason, missing: [] }));
  }

  #write(revisions: readonly LoggedRevision[]): Promise<LateAnswer> {
    const { epoch, meant } = this.#options;
    const command = { kind: 'write', database: 0, revisions } as const;
    return this.#context.ask({ epoch, identity: meant.identity, command });
  }

  async #send(blob: string): Promise<void> {
    const { epoch, meant } = this.#options;
    const send = (parts: readonly ContentPart[]) =>
      Promise.all(parts.map((command) => this.#context.ask({ epoch, identity: meant.identity, command })));
    let chunks: ContentPart[] = [];
    for (const part of this.#contentOf(blob)) {
      if (part.kind === 'blob' || chunks.length >= chunksAtOnce) {
        await send(chunks);
        chunks = [];
      }
      chunks.push(part);
    }
    await send(chunks);
  }

  #contentOf(blob: string): Iterable<ContentPart> {
    const places = [this.#replica(), this.#aside()].filter((place) => place !== undefined);
    return this.#options.contents.of(blob, places);
  }

  #replica(): Database | undefined {
    const { catalog, databases } = this.#context;
    const reference = referenceOf(databases, catalog.names(), this.#options.meant.identity);
    return reference === undefined ? undefined : catalog.database(reference);
  }

  get #asideName(): string {
    const { identity, name } = this.#options.meant;
    return nameAside(name, identity);
  }

  #aside(): Database | undefined {
    const { databases } = this.#context;
    return databases.has(this.#asideName) ? databases.get(this.#asideName) : undefined;
  }

  /** Keeps revisions on this node, without attachments whose content is not here. */
  async #keep(aside: Database, revisions: readonly LoggedRevision[]): Promise<void> {
    const { blobs } = aside;
    for (const blob of new Set(revisions.flatMap(({ attachments }) => attachments.map((stub) => stub.blob)))) {
      if (blobs.willBeNamed(blob)) continue;
      for (const part of this.#contentOf(blob)) {
        if (part.kind === 'chunk') await blobs.installChunk(part.chunkSet, part.index, part.bytes);
        else await blobs.installRecord(part, part.chunkSet);
      }
    }
    const arrivals = revisions.map((revision) => {
      const attachments = revision.attachments.filter(({ blob }) => blobs.willBeNamed(blob));
      return { ...revision, attachments: attachments.map(storedAttachment) };
    });
    for (const failed of await aside.insert(arrivals)) {
      // Another try would not help, and would hold up the other writes.
      if (failed.kind === 'failed')
        this.#context.log.error(
          { err: failed.error, database: aside.name, document: failed.id },
          'a late write is lost',
        );
    }
  }
}
