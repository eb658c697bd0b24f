/** Whether this node has all of its data, or only a part. */

/** Data that this node lacks. */
export interface Lack {
  /** A sentence for people, which begins with "this node". */
  readonly reason: string;
  /** Whether the node serves clients well enough meanwhile, so that a load balancer may keep it. */
  readonly isReady: boolean;
}

export interface Wholeness {
  /** Why this node is being filled; undefined: it is whole. */
  lack(): Lack | undefined;
}
