/**
 * Keeps the token of a password login in a device's storage, where no cookie can keep the login (sync/password-sign-in.ts).
 * Nodes renew the token while it is used. All tabs, workers and processes of the device share the stored one, and a full device
 * holds its token only in memory.
 */

import type { DeviceStorage } from '../ports/storage.ts';
import { singlePageWrite, storeSinglePage } from './single-page.ts';

export interface LoginToken {
  readonly user: string;
  readonly token: string;
}

const tokenPage = { space: 'login', from: 0, limit: 1 };
/** Another tab may do all the syncing, and so get all renewals. The shortest login lasts a minute. */
const rereadMs = 10_000;

export class LoginTokenStore {
  /** A tab that hears of another tab's sign-in or sign-out sets this. */
  held: LoginToken | undefined;
  readonly #storage: DeviceStorage;
  readonly #onFault: (error: unknown) => void;
  #reading: Promise<void> | undefined;
  #readAtMs = 0;

  constructor(storage: DeviceStorage, onFault: (error: unknown) => void) {
    this.#storage = storage;
    this.#onFault = onFault;
  }

  async tokenOf(user: string): Promise<string | undefined> {
    if (!this.#reading || (this.held && Math.abs(Date.now() - this.#readAtMs) > rereadMs)) {
      this.#readAtMs = Date.now();
      this.#reading = this.#storage
        .pages({ ...tokenPage, access: 'read' }, ([page]) => {
          if (page) this.held = JSON.parse(page.text);
          return undefined;
        })
        .catch((error) => {
          this.#reading = undefined;
          this.#onFault(error);
        });
    }
    await this.#reading;
    return this.held?.user === user ? this.held.token : undefined;
  }

  async store(login: LoginToken | undefined): Promise<void> {
    await storeSinglePage(this.#storage, tokenPage.space, login && JSON.stringify(login)).catch(this.#onFault);
    this.held = login;
  }

  /** An answer may arrive after a sign-out or another sign-in, also of another tab, and must not undo that. */
  renew(sent: string, token: string): void {
    const former = this.held;
    if (former?.token !== sent) return;
    this.held = { ...former, token };
    const write = singlePageWrite(JSON.stringify(this.held));
    this.#storage
      .pages({ ...tokenPage, access: 'relaxed' }, ([page]) =>
        page?.text === JSON.stringify(former) ? write : undefined,
      )
      .catch(this.#onFault);
  }
}
