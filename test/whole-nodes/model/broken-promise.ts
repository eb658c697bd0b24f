/** The promises of the manual that a run checks. */
export type Law =
  | 'acknowledged writes stay'
  | 'refused writes do not appear'
  | 'deleted revisions stay deleted'
  | 'purged revisions are gone'
  | 'contents stay as written'
  | 'fields merge by their rules'
  | 'nobody conflicts with their own edits'
  | 'validation holds'
  | 'transactions are whole'
  | 'replicas agree'
  | 'synced clients agree'
  | 'a replication copies or names each document'
  | 'a replication ends with its document'
  | 'an import changes only the edited cells'
  | 'feeds skip nothing'
  | 'indexes equal a scan'
  | 'rights hold'
  | 'the audit log is whole'
  | 'the audit log is true'
  | 'erased data is gone'
  | 'deleting makes room'
  | 'a backup names its gaps'
  | 'a restored backup equals its source'
  | 'a point equals a full backup'
  | 'points stay whole'
  | 'an overwrite goes back'
  | 'only its owner changes a bucket'
  | 'the cluster recovers'
  | 'no request gets 500'
  | 'nodes log no error'
  | 'nothing throws unexpectedly';

export class BrokenPromise extends Error {
  readonly law: Law;

  constructor(law: Law, detail: string) {
    super(detail);
    this.law = law;
  }
}

/** The possible losses that the manual names, each with its page. The model excuses no other one. */
export type Excuse =
  | 'only the lost disk had it (multi-leader.md, single-leader.md)'
  | 'a node was removed without its data (members.md)'
  | 'a concurrent write won (conflicts.md, single-leader.md)'
  | 'a merge outlived the deletion (conflicts.md)'
  | 'PouchDB passed a revision on without its tallies (replication.md)'
  | 'the document was purged (multi-leader.md)'
  | 'the database was set back to a backup (backup.md)'
  | 'the device shows the edit as refused (device.md)'
  | 'the node had not heard of the removal (security.md)';
