/**
 * When the nodes of a run were in touch. Nodes in touch copy each write within seconds, so a later writer has seen that write, and
 * no single disk can take it away. Steps report their faults and changes through operator.ts.
 */

/** More than the two seconds in which a right ends, and than replication takes on a healthy network. */
export const copyMsMax = 3_000;
/** After a disturbance, nodes dial again, elect leaders and catch up. */
const catchUpMsMax = 15_000;

/** A `change` of members, disks or databases may leave a replica without old writes, until it has bootstrapped. */
export type DisturbanceKind = 'fault' | 'change';

interface Disturbance {
  readonly kind: DisturbanceKind;
  readonly fromMs: number;
  toMs: number;
}

export class Contact {
  /** When a former leader last logged that it has handed over writes which only it had. */
  handedBackAtMs = -Infinity;
  readonly #nowMs: () => number;
  readonly #disturbances: Disturbance[] = [];
  #calmAtMs = 0;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** @returns a function that ends the disturbance, unless it has ended */
  begin(kind: DisturbanceKind): () => void {
    const disturbance = { kind, fromMs: this.#nowMs(), toMs: Infinity };
    this.#disturbances.push(disturbance);
    return () => {
      disturbance.toMs = Math.min(disturbance.toMs, this.#nowMs() + catchUpMsMax);
    };
  }

  async disturb<Result>(kind: DisturbanceKind, work: () => Promise<Result>): Promise<Result> {
    const end = this.begin(kind);
    const result = await work();
    end();
    return result;
  }

  /** The cluster has been well since that moment, so it has caught up with the disturbances that had ended by then. */
  noteCalm(sinceMs: number): void {
    this.#calmAtMs = sinceMs;
    for (const each of this.#disturbances)
      if (each.toMs - catchUpMsMax <= sinceMs) each.toMs = Math.min(each.toMs, sinceMs);
  }

  wasDisturbed(sinceMs: number, untilMs = Infinity): boolean {
    return this.#disturbances.some(({ fromMs, toMs }) => fromMs <= untilMs && toMs > sinceMs);
  }

  /** The kind of each disturbance that has had an effect since that moment. */
  kindsSince(sinceMs: number): DisturbanceKind[] {
    return this.#disturbances.filter(({ toMs }) => toMs > sinceMs).map(({ kind }) => kind);
  }

  /** The writes that were acknowledged before this moment have reached all replicas. */
  get copiedUntilMs(): number {
    return this.#spreadUntilMs(this.#disturbances);
  }

  /** All nodes know the settings that were confirmed before this moment. Unlike documents, settings wait for no bootstrap. */
  get settingsKnownUntilMs(): number {
    return this.#spreadUntilMs(this.#disturbances.filter(({ kind }) => kind === 'fault'));
  }

  #spreadUntilMs(disturbances: readonly Disturbance[]): number {
    let untilMs = this.#nowMs() - copyMsMax;
    for (const { fromMs, toMs } of disturbances.toReversed()) if (toMs > untilMs) untilMs = fromMs - copyMsMax;
    return Math.max(untilMs, this.#calmAtMs);
  }

  /** Every node shows the writes that were acknowledged before this moment. */
  get shownUntilMs(): number {
    return this.kindsSince(this.#nowMs()).includes('change') ? 0 : this.copiedUntilMs;
  }
}
