/**
 * The long polls that `_news` and `_template_updates` offer in place of their endless answers, because some proxies pass an answer on
 * only when it is complete. A poll ends after its first lines, and its last line says where the next one goes on.
 *
 *     {"db_name":"tea"}
 *     {"node":"n1","continuation":"…"}
 */

export interface LongPollEndLine {
  readonly node: string;
  /** Stands for all that this node has told the client. Only this node can read it. */
  readonly continuation: string;
}

/** The latest continuation of each node, because a load balancer may take the next poll to any of them. */
export type LongPollContinuations = Record<string, string>;
