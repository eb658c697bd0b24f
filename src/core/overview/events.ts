/**
 * The events of `GET /_cluster/events`, such as a new leader or a broken link, and the keys by which a node's event log
 * detects them. An event is a fact that differs from the last one about the same subject.
 */

export type ClusterEventPayload =
  /** The node's role in the cluster's group, or with `region` in that of its region. */
  | {
      readonly kind: 'role';
      readonly region?: string;
      readonly role: string;
      readonly term: number;
      readonly leader: string | null;
    }
  /** `as`: the kind of the member; null after its removal. */
  | { readonly kind: 'member'; readonly member: string; readonly as: string | null }
  | { readonly kind: 'link'; readonly peer: string; readonly up: boolean }
  | { readonly kind: 'disk'; readonly trouble: string | null }
  | { readonly kind: 'replication'; readonly failing: number }
  /** `open`: whether the database has documents in conflict. */
  | { readonly kind: 'conflict'; readonly database: string; readonly open: boolean };

export type ClusterEvent = ClusterEventPayload & { readonly id: string; readonly at: string; readonly node: string };

export function clusterEventKeyOf(fact: ClusterEventPayload): string {
  switch (fact.kind) {
    case 'role':
      return `role ${fact.region ?? ''}`;
    case 'member':
      return `member ${fact.member}`;
    case 'link':
      return `link ${fact.peer}`;
    case 'conflict':
      return `conflict ${fact.database}`;
    case 'disk':
    case 'replication':
      return fact.kind;
  }
}

/** Whether the fact holds of a subject that nobody has mentioned. It is an event only after another fact. */
export function isClusterEventOfDefaultState(fact: ClusterEventPayload): boolean {
  switch (fact.kind) {
    case 'role':
      return fact.term === 0;
    case 'member':
      return fact.as === null;
    case 'link':
      return !fact.up;
    case 'conflict':
      return !fact.open;
    case 'disk':
      return fact.trouble === null;
    case 'replication':
      return fact.failing === 0;
  }
}
