/** Shows a document of the browser's offline replica to the merge code that it shares with the nodes. */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { RevisionGraph } from '../../../core/document/graph/revision-graph.ts';
import type { ResolvableLeaf } from '../../../core/document/merge/conflict-resolution.ts';
import type { DocumentHistoryReader } from '../../../core/document/merge/traced-field-versions.ts';
import type { SyncedRevision } from '../../../core/sync/synced-document.ts';
import {
  type DeviceDocumentEntry,
  type DeviceDocumentVersion,
  type DeviceWriteContext,
  findRevisionInDeviceEntry,
} from './document-entry.ts';

export function deviceHistoryReaderOf(
  entry: DeviceDocumentEntry,
  graph: RevisionGraph,
  { digest, rules, timeOf }: Pick<DeviceWriteContext, 'digest' | 'rules' | 'timeOf'>,
): DocumentHistoryReader {
  const ofVersion =
    <Part>(read: ((version: DeviceDocumentVersion) => Part) | undefined) =>
    (revision: RevisionId) => {
      const version = findRevisionInDeviceEntry(entry, revision);
      return version && read?.(version);
    };
  return {
    graph,
    digest,
    rules,
    contentOf: ofVersion(toResolvableLeaf),
    fieldVersionsOf: ofVersion(({ marks }) => marks),
    timeOf: ofVersion(timeOf),
  };
}

export function toResolvableLeaf({ attachments = [], body, rev }: SyncedRevision): ResolvableLeaf {
  return { revision: rev, deleted: false, body: new TextEncoder().encode(body), attachments, stamp: undefined };
}
