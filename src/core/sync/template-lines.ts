/**
 * The lines of `GET /_template_updates`, which a node writes (sync/template-endpoint.ts) and a worker reads (worker/).
 * A connection names each database of the template, says `listed`, and then names the databases that change.
 *
 * A line has no changes. It tells a worker whether it has to read a database, and how new the answering replica has to be.
 * Only the latest line of a database counts.
 */

export type TemplateLine =
  | ReplicaEndLine
  /** The node has no replica, and no owner has answered yet. */
  | { readonly kind: 'exists'; readonly db_name: string }
  /** The database was deleted, or has become an ordinary one. */
  | { readonly kind: 'gone'; readonly db_name: string }
  | { readonly kind: 'listed' };

export interface ReplicaEndLine {
  readonly kind: 'end';
  readonly db_name: string;
  /** The end of one replica's feed, without places in other feeds. */
  readonly seq: string;
  /** The same as a value for `Tercet-After`. A single-leader database has none, because its reads are linearizable. */
  readonly after?: string | undefined;
}
