/** Turns the documents that a program writes into changes of the replica. */

import { RequestError } from '../../client/client-errors.ts';
import { attachmentPath } from '../../client/paths.ts';
import { ascendingId } from '../../client/random-names.ts';
import type { New, Written } from '../../client/shapes.ts';
import type { AttachmentStub } from '../../document/document.ts';
import type { Revision } from '../../document/graph/revision.ts';
import { edit, parentsFor } from '../core/edits.ts';
import { type Entry, sidesIn, versionIn } from '../core/entry.ts';
import type { Replica } from '../storage/replica.ts';
import { checkedBody, checkId, conflict } from './input.ts';

export interface Incoming {
  readonly id: string;
  readonly base: string | undefined;
  readonly body: string;
  readonly deleted: boolean;
  readonly attachments: readonly (readonly [name: string, given: GivenAttachment<Blob>])[];
}

interface GivenAttachment<Data> {
  readonly content_type?: string;
  readonly data?: Data | undefined;
  readonly digest?: string;
}

type Outcome = Written | { readonly id: string; readonly failure: RequestError };

/** Copies the document, so that the program may change it at once. */
export function incomingOf(document: New<object>): Incoming {
  const body = checkedBody(document);
  const { _attachments, _deleted, _id: id = ascendingId(), _rev: base } = document;
  checkId(id);
  const attachments = Object.entries<GivenAttachment<Blob | string>>({ ...(_attachments as object) }).map(
    ([name, { data, ...given }]) => {
      attachmentPath(id, name);
      const content = typeof data === 'string' ? Uint8Array.from(atob(data), (byte) => byte.charCodeAt(0)) : data;
      return [name, { ...given, data: content && new Blob([content]) }] as const;
    },
  );
  return { id, base, body, deleted: _deleted === true, attachments };
}

/**
 * Each document succeeds or fails alone.
 * @param sides those of the conflict that the only document settles
 */
export async function writeAll(
  replica: Replica,
  documents: readonly Incoming[],
  sides?: readonly string[],
): Promise<Outcome[]> {
  const added: AttachmentStub[][] = [];
  for (const document of documents) added.push(await storeContents(replica, document));
  let outcomes: Outcome[] = [];
  await replica.change((pages, writing) => {
    const changed = new Map<string, Entry>();
    outcomes = documents.map((document, at) => {
      const { base, deleted, id } = document;
      const before = changed.get(id) ?? pages.entry(id);
      const parents = sides ? seenSides(before, sides) : parentsFor(before, base);
      if (!parents || (deleted && !base)) return { id, failure: conflict() };
      const inherited = parents.flatMap((parent) => versionIn(before, parent)?.attachments ?? []);
      const attachments: AttachmentStub[] = [];
      for (const [name, { digest }] of document.attachments) {
        const named = [...added[at]!, ...inherited].filter((stub) => stub.name === name);
        const stub = (sides && named.find((each) => each.digest === digest || digest?.endsWith(each.blob))) ?? named[0];
        if (!stub)
          return {
            id,
            failure: new RequestError(412, 'missing_stub', `There is no attachment "${name}".`, 'did_not_happen'),
          };
        attachments.push(stub);
      }
      const { entry, rev } = edit(before, { ...document, parents, attachments }, writing);
      changed.set(id, entry);
      return { id, rev };
    });
    return { entries: [...changed.values()] };
  });
  return outcomes;
}

function seenSides(entry: Entry, seen: readonly string[]): readonly Revision[] | undefined {
  const sides = sidesIn(entry).map(({ rev }) => rev);
  return String(sides.toSorted()) === String(seen.toSorted()) ? sides : undefined;
}

export async function storeContents({ files }: Replica, { attachments }: Incoming): Promise<AttachmentStub[]> {
  const stubs: AttachmentStub[] = [];
  for (const [name, { content_type, data }] of attachments)
    if (data) stubs.push(await files.add(name, data, content_type));
  return stubs;
}
