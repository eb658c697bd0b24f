/** Brings one answer of `_sync` into the replica. */

import { hasStatus } from '../../client/client-errors.ts';
import { creationBody } from '../../client/creation.ts';
import { linesOf } from '../../client/failover.ts';
import type { SyncedDocument, SyncMark, SyncOpening } from '../../document/synced-document.ts';
import { isUnsent } from '../core/entry.ts';
import { changeFor } from '../core/pulled.ts';
import type { Link } from './link.ts';

export interface Pulling {
  /** No pull has come to its end since the tab was opened, the line broke, or another node answered. */
  isResumed: boolean;
  /** The node's reason why the device has to ask again; see SyncOpening. */
  lag?: string | undefined;
  /** How far the pull has come: a node has begun to answer, or the replica has a new position. */
  reached?: 'answer' | 'progress';
}

const idsMax = 1_000;
/** A browser takes its time for each transaction, so the lines of several marks are stored together. */
const storedLength = 390_000;

/** Gives whether there is more to pull now. @param onAnswer is called before anything of an answer is stored */
export async function pull(link: Link, pulling: Pulling, onAnswer: () => void): Promise<boolean> {
  const { create, nodes, path, replica, selector, signal } = link;
  const stale = () => replica.open().filter(({ isStale }) => isStale);
  // An unsent document may stay stale until it is sent, so the others go first.
  const ids = stale()
    .sort((a, b) => Number(isUnsent(a)) - Number(isUnsent(b)))
    .slice(0, idsMax)
    .map(({ id }) => id);
  const { position } = replica.pages.facts;
  const body = { user: replica.options.user, position, selector, ids, fine: true };
  // Another person's session would be denied before the node reads the body.
  const user = link.createIfNew && body.user;
  try {
    const end = await nodes.ask(`${path}/_sync`, { body, signal, user }, (chunks) => {
      onAnswer();
      return store(link, pulling, body, linesOf(chunks));
    });
    return end === 'more' || (!pulling.lag && stale().some((entry) => !isUnsent(entry)));
  } catch (error) {
    // A creation that broke off has left a closed database.
    const mayBeNew = hasStatus(error, 404) || hasStatus(error, 403);
    if (mayBeNew && (await link.createIfNew?.())) return true;
    if (!create || !hasStatus(error, 404)) throw error;
    await nodes.json(path, { method: 'PUT', body: creationBody(create) ?? {}, signal }).catch((cause) => {
      // A person who is signed in and may not create databases learns that this one is missing.
      if (!hasStatus(cause, 412)) throw body.user !== undefined && hasStatus(cause, 401) ? error : cause;
    });
    return pull({ ...link, create: undefined }, pulling, onAnswer);
  }
}

async function store(
  { createIfNew, replica, signal }: Link,
  pulling: Pulling,
  { ids, position }: { readonly ids: readonly string[]; readonly position: string | undefined },
  lines: AsyncIterable<string>,
): Promise<SyncMark['end']> {
  let opening: SyncOpening | undefined;
  let mark: SyncMark | undefined;
  let end: SyncMark['end'];
  let [asked, marked, length] = [ids.length, 0, 0];
  const arrived: SyncedDocument[] = [];

  /** Stores the documents before the last mark. False when another tab has pulled or emptied the replica meanwhile. */
  async function storeMarked(): Promise<boolean> {
    const { instance, isTimed, rule } = opening!;
    const pulled = { ...opening!, ...mark!, ...pulling, asked, documents: arrived.splice(0, marked) };
    let fits = false;
    [opening, mark, asked, length] = [{ instance, isTimed, rule, anew: false }, undefined, asked - marked, 0];
    await replica.change((pages) => {
      fits = pages.facts.position === position && !signal.aborted;
      return fits ? changeFor(pages, { ...pulled, isShared: Boolean(createIfNew) }, replica.writing(rule)) : undefined;
    }, 'relaxed');
    ({ position } = pulled);
    pulling.reached = 'progress';
    return fits;
  }

  try {
    for await (const text of lines) {
      if (text === '') continue;
      const line: SyncOpening | SyncedDocument | SyncMark = JSON.parse(text);
      length += text.length;
      if ('id' in line) arrived.push(line);
      else if ('instance' in line) {
        opening = line;
        pulling.reached = 'answer';
        pulling.lag = line.lag;
        await replica.loadRule(line.rule);
      } else {
        [mark, marked] = [line, arrived.length];
        if ((line.end || length >= storedLength) && !(await storeMarked())) return 'more';
        ({ end } = line);
      }
    }
  } finally {
    if (mark) await storeMarked();
  }
  if (end === undefined) throw new SyntaxError('the answer broke off');
  return end;
}
