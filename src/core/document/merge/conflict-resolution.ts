/**
 * The types and the merge revision that all rules of automatic conflict resolution share. The database's conflict
 * resolvers and devices run the rules (merge-leaves.ts, last-write-wins.ts). A rule is a pure function of a document's
 * leaves: all replicas that know the same leaves make the same merge, byte for byte, so none has to coordinate.
 *
 * A merge has the leaves that it resolves as parents, so it supersedes them everywhere. Replicas that resolve different leaves at the
 * same time make merges that conflict with each other. These are resolved like any other leaves. That comes to an end, because a
 * leaf that adds nothing to a better one is ended without a new revision:
 *
 *     n1  A, B → M1     n2  B, C → M2     n3  A, C → M3          each receives another node's merge
 *     M1, M2 → N1       M2, M3 → N2       M3, M1 → N3            all three have the content of A, B and C together
 *     N1, N2, N3: the best one stays
 */

import { assert } from '../../errors/errors.ts';
import { contentTypesKeyOf } from '../attachment-values.ts';
import {
  type DigestFunction,
  deriveRevisionId,
  generationOf,
  type RevisionId,
  revisionGenerationMax,
} from '../graph/revision.ts';
import type { HlcStamp } from '../hlc-stamp.ts';
import type { TextMergeFunctions } from '../text/text-merge-rule.ts';
import type { RevisionBodyAndAttachments } from './field-versions.ts';

export type ConflictResolverName = 'last-write-wins' | 'merge' | 'text';
export type FieldMergeRule = 'merge' | TextMergeRule;

export interface TextMergeRule extends TextMergeFunctions {
  /**
   * The document has chosen the rule, and not its database (document-resolver.ts). Texts that it cannot merge then fall back on `merge`.
   * A database with the resolver `text` cannot do so, because its sides share one version vector for their different texts.
   */
  readonly isOfDocument?: boolean;
}

export interface ResolvableLeaf extends RevisionBodyAndAttachments {
  readonly revision: RevisionId;
  readonly deleted: boolean;
  readonly stamp: HlcStamp | undefined;
}

export interface MultiParentRevision extends ResolvableLeaf {
  /** The tree parent first. */
  readonly parents: readonly RevisionId[];
  /** The encoded field versions (field-versions.ts). The key is part of the stored and the synced format. */
  readonly marks?: string | undefined;
}

export type LeafMergeResult =
  /** There is no conflict. */
  | { readonly kind: 'settled' }
  /** The rule cannot resolve the conflict, so the leaves stay. */
  | { readonly kind: 'kept' }
  /** With `further` revisions, a field stays contested. Each revision stands behind its parents. */
  | {
      readonly kind: 'merged';
      readonly revision: MultiParentRevision;
      readonly further?: readonly MultiParentRevision[];
    };

export type ConflictResolution =
  | LeafMergeResult
  /** Better leaves have everything that these ones have. */
  | { readonly kind: 'ended'; readonly revisions: readonly RevisionId[] };

export function createMergeRevision(
  leaves: readonly ResolvableLeaf[],
  { deleted, body, attachments: stubs }: Pick<ResolvableLeaf, 'deleted' | 'body' | 'attachments'>,
  stamp: HlcStamp | undefined,
  digest: DigestFunction,
  key?: string,
): LeafMergeResult {
  // The tree parent must be one generation before its child, so that paths are consistent. A tombstone may be the tree parent.
  const ordered = leaves.toSorted((a, b) => generationOf(b.revision) - generationOf(a.revision));
  const parents = ordered.map((leaf) => leaf.revision);
  const [treeParent] = ordered;
  assert(treeParent, 'a merge has a parent');
  const revpos = generationOf(treeParent.revision) + 1;
  // A revision of the last generation cannot have a child. Only a malicious replicator can make such a revision.
  if (revpos > revisionGenerationMax) return { kind: 'kept' };
  const inherited = new Map(stubs.length > 0 ? treeParent.attachments.map((stub) => [stub.name, stub]) : []);
  const attachments = stubs.map((stub) => {
    const own = inherited.get(stub.name);
    // A content from another side is new on the branch that continues. On a device, 0 says that no node has it yet.
    return own?.blob === stub.blob && own.contentType === stub.contentType
      ? own
      : { ...stub, revpos: stub.revpos && revpos };
  });
  const attachmentDigests = attachments.map(({ name, blob }) => [name, blob] as const);
  // A node derives the id of a device's merge to check its parents, and does so without types.
  const types = parents.length === 1 ? contentTypesKeyOf(attachments, [treeParent.attachments]) : undefined;
  const idempotencyKey = types ? (key ?? '') + types : key;
  const revision = deriveRevisionId({ parents, deleted, body, attachmentDigests, idempotencyKey }, digest);
  return { kind: 'merged', revision: { revision, parents, deleted, body, attachments, stamp } };
}
