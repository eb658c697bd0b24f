/** Knows who is signed in on a device, and whether the nodes refuse that login. Programs see it as `device.login`. */

import { hasHttpStatus } from '../../client/client-errors.ts';
import { SimpleEventEmitter } from '../ports/change-emitter.ts';

export interface LoginStatus {
  readonly user: string | undefined;
  /** Only an answer changes this, so it stays while the device is offline. */
  readonly hasEnded: boolean;
}

/** Listeners are called when the status changes. */
export class DeviceLoginState extends SimpleEventEmitter {
  #status: LoginStatus = { user: undefined, hasEnded: false };
  #signIns = 0;
  #renewals = 0;

  get status(): LoginStatus {
    return this.#status;
  }

  get hasEnded(): boolean {
    return this.#status.hasEnded;
  }

  /** For each sign-in and sign-out. */
  begin(user: string | undefined): void {
    const { hasEnded } = this;
    this.#signIns += 1;
    this.#status = { user, hasEnded: false };
    if (hasEnded) this.notify();
  }

  /** Takes the finding of this tab or of another one. */
  note({ hasEnded, user }: LoginStatus): void {
    if (user === undefined || user !== this.#status.user || hasEnded === this.hasEnded) return;
    if (hasEnded && this.#renewals > 0) return;
    this.#status = { user, hasEnded };
    this.notify();
  }

  /** For a call that ends the login and signs in again. The refusals in between are no news for the person. */
  async renew(call: () => Promise<void>): Promise<void> {
    this.#renewals += 1;
    try {
      await call();
    } finally {
      this.#renewals -= 1;
    }
  }

  /** Learns from requests that name the user. An answer that comes after the next sign-in says nothing. */
  async observe<Result>(requests: Promise<Result>): Promise<Result> {
    const signIns = this.#signIns;
    const note = (hasEnded: boolean) => signIns === this.#signIns && this.note({ ...this.#status, hasEnded });
    try {
      const result = await requests;
      note(false);
      return result;
    } catch (error) {
      if (hasHttpStatus(error, 401) && error.subcode !== 'not_admin') note(true);
      throw error;
    }
  }
}
