/**
 * The interface and the JSON of `/_attachments`, by which `tercet attachments` works. The command keeps the state of its long
 * work, and gives each member small tasks through whichever node it reaches.
 */

import type { BucketContent } from '../../storage/objects/content-objects.ts';
import type { ListedObject } from '../../storage/objects/object-store.ts';

export interface BucketClusterState {
  readonly cluster: string;
  readonly location: string;
  readonly members: readonly { readonly name: string; readonly id: string }[];
  /** The nodes that a forced membership has left behind. They return with their data. */
  readonly left_behind: readonly string[];
  readonly now_ms: number;
}

export type ContentPlace = 'bucket' | 'disk';

export interface ContentAddress {
  readonly database: string;
  readonly blob: string;
}

/** A record of a content on one node. `name` is that in the bucket. */
export type ContentRecordRow =
  | (ContentAddress & { readonly holder: 'database'; readonly length: number; readonly name?: string | undefined })
  /** `copy`: of a switch or a snapshot, or a deleted database. `waiting_entry`: not applied, or waiting for a leader. */
  | { readonly holder: 'copy' | 'applied_entry' | 'waiting_entry'; readonly name: string };

export interface ContentRecordPage {
  readonly rows: readonly ContentRecordRow[];
  /** Describes the records that cannot be read. */
  readonly damaged: readonly string[];
  /** Absent on the last page. */
  readonly next?: string | undefined;
}

export type ContentOutcome =
  /** `unnamed`: no leaf names the content, and the node has left it alone. `absent`: the replica does not have it. */
  | { readonly kind: 'done' | 'unnamed' | 'absent' }
  /** A check has found the objects lost, and the replica has taken the content from another member. */
  | { readonly kind: 'repaired' }
  | { readonly kind: 'led'; readonly leader: string }
  | {
      readonly kind: 'damaged';
      readonly reason: string;
      readonly attachments: readonly { readonly id: string; readonly name: string }[];
    };

export type MemberTask =
  /** Begins to note the names that reach the member. `leaves_bucket`: it must have stopped uploads, and first catches up. */
  | { readonly kind: 'watch'; readonly watch: string; readonly leaves_bucket: boolean }
  /** An empty page ends the watch. */
  | { readonly kind: 'arrivals'; readonly watch: string; readonly skip: number }
  /** `disk`: the large contents that are not wholly in the bucket. */
  | { readonly kind: 'records'; readonly place: ContentPlace; readonly after?: string | undefined }
  /** `is_alone`: a follower changes only its own replica, because its leader cannot move the content. */
  | (ContentAddress & { readonly kind: 'move'; readonly to: ContentPlace; readonly is_alone: boolean })
  | (ContentAddress & { readonly kind: 'check' })
  | (ContentAddress & { readonly kind: 'locate' })
  /** For the repair of another member. The result is empty after the last chunk, and when the content is gone. */
  | (ContentAddress & { readonly kind: 'chunk'; readonly index: number });

export interface MemberTaskResults {
  readonly watch: object;
  readonly arrivals: { readonly names: readonly string[] };
  readonly records: ContentRecordPage;
  readonly move: ContentOutcome;
  readonly check: ContentOutcome;
  readonly locate: { readonly bucket?: BucketContent | undefined; readonly is_on_disk?: boolean };
  readonly chunk: { readonly base64: string };
}

/** While there is no `result`, the task goes on, and the same request waits for it again. */
export interface MemberTaskResponse {
  readonly result?: MemberTaskResults[MemberTask['kind']] | undefined;
}

/** The methods throw TercetError: `service_unavailable` if another attempt may work, and otherwise `precondition_failed`. */
export interface BucketMaintenanceService {
  state(): Promise<BucketClusterState>;
  /** The next objects of contents and notes. None are left when the page is empty. */
  listObjects(after: string): Promise<readonly ListedObject[]>;
  /** @param request `{ steps }` @param onDeleted gets the result, also when a later step fails @returns the deleted contents */
  sweep(request: unknown, onDeleted: (names: readonly string[]) => void): Promise<readonly string[]>;
  /** @param request `{ member, id, task }` */
  askMember(request: unknown): Promise<MemberTaskResponse>;
}
