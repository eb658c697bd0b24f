/** The promises that a run checks. Each stands in docs/concepts/guarantees.md, as guarantees.test.ts demands. */
export const laws = [
  'acknowledged writes stay',
  'refused writes do not appear',
  'deleted revisions stay deleted',
  'purged revisions are gone',
  'contents stay as written',
  'fields merge by their rules',
  'nobody conflicts with their own edits',
  'validation holds',
  'transactions are whole',
  'replicas agree',
  'lag is no difference',
  'synced clients agree',
  'a replication copies or names each document',
  'a replication ends with its document',
  'an import changes only the edited cells',
  'feeds skip nothing',
  'indexes equal a scan',
  'rights hold',
  'the audit log is whole',
  'the audit log is true',
  'erased data is gone',
  'deleting makes room',
  'a backup shows one moment',
  'a backup names its gaps',
  'a restored backup equals its source',
  'a point equals a full backup',
  'points stay whole',
  'an overwrite goes back',
  'only its owner changes a bucket',
  'a switch ends',
  'the cluster recovers',
  'no request gets 500',
  'nodes log no error',
  'nothing throws unexpectedly',
] as const;

export type Law = (typeof laws)[number];

export class BrokenPromise extends Error {
  readonly law: Law;

  constructor(law: Law, detail: string) {
    super(detail);
    this.law = law;
  }
}

/** The exceptions that the same page or docs/concepts/known-defects.md names. The model excuses no other one. */
export const excuses = [
  'only the lost disk had it',
  'a node was removed without its data',
  'a concurrent write won',
  'the former leader had not returned',
  'a merge outlived the deletion',
  'PouchDB passed a revision on without its tallies',
  'the edit waits in quarantine',
  'the document was purged',
  'the database was set back to a backup',
  'the device shows the edit as refused',
  'the node had not heard of the removal',
] as const;

export type Excuse = (typeof excuses)[number];
