/**
 * Parses and formats the HTTP headers `Tercet-Position` and `Tercet-After`, which give clients read-your-writes across
 * nodes. A header lists positions, separated by commas. Each stands for data that the client has seen.
 *
 *     4-100                     the cluster's log through index 100, of term 4
 *     5f1c09aa.p.88aa…:42       of database 5f1c09aa…, the feed 88aa… through sequence 42
 *     5f1c09aa.e.88aa…:310      that feed through entry 310 of its region's log: a write is acknowledged before it has a sequence
 *     5f1c09aa.h.n1+n1+n3:17…   n1 said at the time 17… that each of n1 and n3 holds the data
 *
 * Of two positions that are equal up to the colon, the one with the greater number includes the other. Clients rely on that.
 */

export interface SessionFeedPosition {
  readonly kind: 'place' | 'entry';
  /** The incarnation of a replica, which the nodes of a region share. */
  readonly feed: string;
  readonly through: number;
  /** Tells the sequence from the same one in a directory that was put back. The text of a position leaves it out. */
  readonly chapter?: string | undefined;
}

export interface QuorumSessionPosition {
  readonly kind: 'holders';
  readonly nodes: readonly string[];
}

export type SessionPosition = SessionFeedPosition | QuorumSessionPosition;

export interface ClientSessionPositions {
  readonly inLog: readonly { readonly term: number; readonly index: number }[];
  readonly positions: readonly SessionPosition[];
}

/** The database of the positions, and the node that gives them out. Its `stamp` grows with each call. */
export interface SessionPositionIssuer {
  readonly database: string;
  readonly node: string;
  readonly stamp: () => number;
}

const partsMax = 256;
const holdersPositionsMax = 4;
const inLogPattern = /^(\d{1,15})-(\d{1,15})$/;
const positionPattern = /^(\w{1,8})\.([peh])\.([\w.+-]+):(\d{1,15})$/;

/** Leaves out the positions of other databases, such as a deleted one of the same name. Undefined: the text is malformed. */
export function parseSessionPositions(text: string, database?: string): ClientSessionPositions | undefined {
  const parts = text.split(',').map((part) => part.trim());
  if (parts.length > partsMax) return undefined;
  const inLog = [];
  const positions: SessionPosition[] = [];
  for (const part of parts) {
    const [, term, index] = inLogPattern.exec(part) ?? [];
    const [, of, letter, name, number] = positionPattern.exec(part) ?? [];
    if (term !== undefined) inLog.push({ term: Number(term), index: Number(index) });
    else if (name === undefined) return undefined;
    else if (of !== database) continue;
    else if (letter === 'h') positions.push({ kind: 'holders', nodes: name.split('+').slice(1) });
    else positions.push({ kind: letter === 'p' ? 'place' : 'entry', feed: name, through: Number(number) });
  }
  return { inLog, positions: withoutImplied(positions) };
}

export function formatSessionPositions(positions: readonly SessionPosition[], issuer: SessionPositionIssuer): string {
  if (positions.length === 1) return formatPosition(positions[0]!, issuer);
  return mergeQuorums(withoutImplied(positions), issuer.node)
    .map((position) => formatPosition(position, issuer))
    .join();
}

function formatPosition(position: SessionPosition, { database, node, stamp }: SessionPositionIssuer): string {
  return position.kind === 'holders'
    ? `${database}.h.${node}+${position.nodes.toSorted().join('+')}:${stamp()}`
    : `${database}.${position.kind[0]}.${position.feed}:${position.through}`;
}

function withoutImplied(positions: readonly SessionPosition[]): readonly SessionPosition[] {
  let kept: readonly SessionPosition[] = [];
  for (const position of positions) {
    if (kept.some((other) => implies(other, position))) continue;
    kept = [...kept.filter((other) => !implies(position, other)), position];
  }
  return kept;
}

/** Whether a node that has reached the first position has reached the second one, too. */
function implies(one: SessionPosition, other: SessionPosition): boolean {
  if (one.kind === 'holders') return other.kind === 'holders' && one.nodes.every((node) => other.nodes.includes(node));
  return other.kind === one.kind && other.feed === one.feed && other.through <= one.through;
}

/** Many replicas form very many quorums. The nodes that several quorums have in common hold the data of all of them. */
function mergeQuorums(positions: readonly SessionPosition[], node: string): readonly SessionPosition[] {
  const quorums = positions.flatMap((position) =>
    position.kind === 'holders' && position.nodes.includes(node) ? [position.nodes] : [],
  );
  if (quorums.length <= holdersPositionsMax) return positions;
  const nodes = quorums.reduce((common, quorum) => common.filter((each) => quorum.includes(each)));
  return withoutImplied([{ kind: 'holders', nodes }, ...positions]);
}
