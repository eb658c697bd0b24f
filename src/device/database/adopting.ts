/** Takes over the revisions of another replica, such as a PouchDB. */

import { parseRevision, type Revision } from '../../document/graph/revision.ts';
import { adopt } from '../core/arrivals.ts';
import type { Entry } from '../core/entry.ts';
import { merged } from '../core/merges.ts';
import type { ForeignRevision } from '../ports/shapes.ts';
import type { Replica } from '../storage/replica.ts';
import { incomingOf, storeContents } from './writes.ts';

export async function adoptAll(replica: Replica, revisions: readonly ForeignRevision[], isOwn: boolean): Promise<void> {
  const others: Entry[] = [];
  for (const revision of revisions) {
    const incoming = incomingOf(revision);
    const { body, deleted, id } = incoming;
    const { _rev, _revisions } = revision;
    const path = (_revisions?.ids.map((digest, back) => `${_revisions.start - back}-${digest}`) ?? [
      _rev,
    ]) as Revision[];
    const attachments = await storeContents(replica, incoming);
    if (path[0] !== _rev || !path.every(parseRevision) || attachments.length < incoming.attachments.length)
      throw new TypeError(`"${id}" needs a history and its attachments.`);
    const versions = [{ rev: path[0], body, attachments, isOwn }];
    others.push({
      id,
      history: (deleted ? '!' : '') + path.join(' '),
      sides: Number(!deleted),
      versions,
      unsent: isOwn ? path : [],
    });
  }
  await replica.change((pages, writing) => {
    const changed = new Map<string, Entry>();
    for (const other of others) changed.set(other.id, adopt(changed.get(other.id) ?? pages.entry(other.id), other));
    return { entries: [...changed.values()].map((entry) => merged(entry, writing)) };
  });
}
