/**
 * The input of the space-time diagram. A simulated run and a traced write are both turned into a chart.
 * Times are microseconds. Labels are in the reader's language. Arrows and marks share one range of ids.
 */

export interface Chart {
  readonly lanes: readonly Lane[];
  readonly arrows: readonly Arrow[];
  readonly marks: readonly Mark[];
  readonly bands: readonly Band[];
  readonly from: number;
  readonly to: number;
}

export interface Lane {
  readonly name: string;
  readonly label: string;
  readonly isPerson?: boolean;
}

export interface Incident {
  readonly id: number;
  readonly at: number;
  readonly label: string;
  /** The id of the arrow or mark that led to this one. */
  readonly cause?: number | undefined;
}

/** A message. */
export interface Arrow extends Incident {
  readonly from: string;
  readonly to: string;
  readonly endsAt: number;
  readonly isLost?: boolean;
  /** A strong message carries a person's data. A quiet one, such as a heartbeat, has no line and unfolds no time. */
  readonly weight?: 'strong' | 'quiet' | undefined;
  readonly epoch?: number | undefined;
}

/** An event in one place, such as a write that reaches the disk. */
export interface Mark extends Incident {
  /** Empty: the event concerns all lanes. */
  readonly lane: string;
  /** A mark that is quiet is drawn only as a cause of the chosen event. */
  readonly weight?: 'strong' | 'quiet' | undefined;
}

/** A stretch of one lane. */
export interface Band {
  readonly lane: string;
  readonly from: number;
  readonly to: number;
  readonly kind: 'leads' | 'holds' | 'follows' | 'waits' | 'off' | 'cut';
  readonly label?: string;
  readonly epoch?: number | undefined;
}

/** The event with this id and its causes, the first cause first. */
export function causesOf({ arrows, marks }: Chart, id: number | undefined): (Arrow | Mark)[] {
  if (id === undefined) return [];
  const unseen = new Map<number | undefined, Arrow | Mark>([...arrows, ...marks].map((one) => [one.id, one]));
  const chain: (Arrow | Mark)[] = [];
  for (let next = unseen.get(id); next !== undefined; next = unseen.get(next.cause)) {
    unseen.delete(next.id);
    chain.push(next);
  }
  return chain.reverse();
}
