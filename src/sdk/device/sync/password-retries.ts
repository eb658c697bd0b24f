/**
 * Decides when a device's sync sends a password again that the nodes have refused. An empty cluster refuses it until its rebuild.
 * But the password may also have been changed, and a node counts failed logins for each name and address
 * (server/access/login-lockout.ts): the sixth one makes that person wait, and only 15 quiet minutes clear the count.
 *
 * 1. All databases of a device share its tries, and it makes one in each period. The first, short periods fit into the free failures.
 * 2. Periods begin by the clock. So any number of devices with one name leave the node its quiet minutes.
 */

import { hasHttpStatus, type RequestError } from '../../client/client-errors.ts';

const periodsMs = [60_000, 300_000, 1_200_000];
const lockMsMax = 300_000;

export class PasswordRetries {
  /** A password that has never worked is taken for mistyped. */
  wasAccepted = false;
  #refused: { readonly error: RequestError; readonly stage: number; readonly period: number } | undefined;
  #limitedSinceMs: number | undefined;
  /** A node checks few passwords at a time, so a crowd spreads over a twentieth of each period. */
  readonly #offset = Math.random() / 20;

  /**
   * Runs work that sends the password, or throws the last refusal again.
   * @param isAsked the program or the person has caused the work, so it waits for no period
   */
  async run<Result>(work: () => Promise<Result>, isAsked: boolean): Promise<Result> {
    if (!isAsked && this.#isPausing()) throw this.#refused!.error;
    try {
      const result = await work();
      this.wasAccepted = true;
      this.#refused = this.#limitedSinceMs = undefined;
      return result;
    } catch (error) {
      if (hasHttpStatus(error, 401, 429) && error.subcode !== 'not_admin') this.#noteRefusal(error);
      throw error;
    }
  }

  #noteRefusal(error: RequestError): void {
    if (this.#isPausing()) return;
    const before = this.#refused;
    if (!before && error.status === 429) {
      // The node may only be busy. A longer wait is a lock, which a waiting crowd would renew as soon as it ends.
      this.#limitedSinceMs ??= Date.now();
      if (Date.now() - this.#limitedSinceMs < lockMsMax) return;
    }
    const last = periodsMs.length - 1;
    const stage = error.status === 429 ? last : Math.min(last, before ? before.stage + 1 : 0);
    this.#refused = { error: before?.error ?? error, stage, period: this.#periodAt(stage) };
  }

  #isPausing(): boolean {
    return this.#refused !== undefined && this.#refused.period === this.#periodAt(this.#refused.stage);
  }

  #periodAt(stage: number): number {
    return Math.floor(Date.now() / periodsMs[stage]! - this.#offset);
  }
}
