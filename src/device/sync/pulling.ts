/** Brings one answer of `_sync` into the replica. */

import { hasStatus } from '../../client/client-errors.ts';
import { creationBody } from '../../client/creation.ts';
import { linesOf } from '../../client/failover.ts';
import type { SyncedDocument, SyncMark, SyncOpening } from '../../document/synced-document.ts';
import { isUnsent } from '../core/entry.ts';
import { changeFor } from '../core/pulled.ts';
import type { Link } from './link.ts';

const idsMax = 200;

/** Gives whether there is more to pull. */
export async function pull(link: Link): Promise<boolean> {
  const { create, nodes, path, replica, selector, signal } = link;
  const stale = () => replica.open().filter(({ isStale }) => isStale);
  // An unsent document may stay stale until it is sent, so the others go first.
  const ids = stale()
    .sort((a, b) => Number(isUnsent(a)) - Number(isUnsent(b)))
    .slice(0, idsMax)
    .map(({ id }) => id);
  const { position } = replica.pages.facts;
  const body = { user: replica.options.user, position, selector, ids };
  try {
    const end = await nodes.ask(`${path}/_sync`, { body, signal }, (chunks) =>
      store(link, position, linesOf(chunks)),
    );
    return end === 'more' || stale().some((entry) => !isUnsent(entry));
  } catch (error) {
    if (!create || !hasStatus(error, 404)) throw error;
    await nodes.json(path, { method: 'PUT', body: creationBody(create) ?? {}, signal }).catch((cause) => {
      // A person who is signed in and may not create databases learns that this one is missing.
      if (!hasStatus(cause, 412)) throw body.user !== undefined && hasStatus(cause, 401) ? error : cause;
    });
    return pull({ ...link, create: undefined });
  }
}

async function store(
  { replica, signal }: Link,
  asked: string | undefined,
  lines: AsyncIterable<string>,
): Promise<SyncMark['end']> {
  let position = asked;
  let opening: SyncOpening | undefined;
  let end: SyncMark['end'];
  const documents: SyncedDocument[] = [];
  for await (const text of lines) {
    if (text === '') continue;
    const line: SyncOpening | SyncedDocument | SyncMark = JSON.parse(text);
    if ('id' in line) documents.push(line);
    else if ('instance' in line) {
      opening = line;
      await replica.loadRule(line.rule);
    } else {
      const pulled = { ...opening!, ...line, documents: documents.splice(0) };
      let fits = false;
      await replica.change((pages) => {
        // Another tab may have pulled or emptied the replica meanwhile.
        fits = pages.facts.position === position && !signal.aborted;
        return fits ? changeFor(pages, pulled, replica.writing(pulled.rule)) : undefined;
      }, 'relaxed');
      if (!fits) return 'more';
      opening = { ...opening!, anew: false, rewound: false };
      ({ end, position } = line);
    }
  }
  if (end === undefined) throw new SyntaxError('the answer broke off');
  return end;
}
