/**
 * Stores who is signed in on a device, and the token of a password login where no cookie can keep that (sync/password-sign-in.ts).
 * Nodes renew the token while it is used. All tabs, workers and processes of the device share the stored one, and a full device
 * holds its token only in memory.
 *
 * One page has both: its text is the name, which is empty for nobody, and its epoch is the token. So a tab of a release without
 * tokens removes the token too, when it stores another name.
 */

import { type DeviceStorage, type DeviceStoragePageWrite, StorageFullError } from '../ports/storage.ts';
import { singlePageWrite } from './single-page.ts';

export interface LoginToken {
  readonly user: string;
  readonly token: string;
}

const loginPage = { space: 'owner', from: 0, limit: 1 };
/** Another tab may do all the syncing, and so get all renewals. The shortest login lasts a minute. */
const rereadMs = 10_000;

export class StoredLogin {
  readonly #storage: DeviceStorage;
  readonly #onFault: (error: unknown) => void;
  #held: LoginToken | undefined;
  #reading: Promise<void> | undefined;
  #readAtMs = 0;

  constructor(storage: DeviceStorage, onFault: (error: unknown) => void) {
    this.#storage = storage;
    this.#onFault = onFault;
  }

  /** Calls back if a name is stored, before any tab can store another one. */
  read(onUser?: (user: string | undefined) => void): Promise<void> {
    this.#readAtMs = Date.now();
    const reading = this.#storage.pages({ ...loginPage, access: 'read' }, ([page]) => {
      if (!page) return undefined;
      this.#held = page.epoch ? { user: page.text, token: page.epoch } : undefined;
      return void onUser?.(page.text || undefined);
    });
    this.#reading = reading.catch((error) => {
      this.#reading = undefined;
      if (!onUser) this.#onFault(error);
    });
    return reading;
  }

  async tokenOf(user: string): Promise<string | undefined> {
    if (!this.#reading || (this.#held && Math.abs(Date.now() - this.#readAtMs) > rereadMs)) void this.read();
    await this.#reading;
    return this.#held?.user === user ? this.#held.token : undefined;
  }

  /** For the other tabs, which cannot read it on a full device. */
  get held(): LoginToken | undefined {
    return this.#held;
  }

  /** For a sign-in or sign-out of another tab. A tab of an earlier release tells of no token, although one may be stored. */
  hear(login: LoginToken | undefined): void {
    this.#held = login;
    if (!login) this.#reading = undefined;
  }

  /** Stores durably. A browser may write `localStorage` a minute late, and loses that write when it is killed. */
  async store(user = '', token?: string): Promise<void> {
    const write = (step: DeviceStoragePageWrite) =>
      this.#storage.pages({ ...loginPage, access: 'durable' }, () => step);
    const next = singlePageWrite(user, token);
    try {
      await write(next);
    } catch (error) {
      this.#onFault(error);
      // A full device can still remove the former login.
      if (error instanceof StorageFullError) await write({ added: [], removed: [0] }).catch(this.#onFault);
    }
    this.#held = token ? { user, token } : undefined;
  }

  /** An empty token removes it. An answer may arrive after a sign-out or another sign-in, also of another tab, and must not undo that. */
  replace(sent: string, token: string): void {
    if (this.#held?.token !== sent) return;
    const { user } = this.#held;
    this.#held = token ? { user, token } : undefined;
    this.#storage
      .pages({ ...loginPage, access: 'relaxed' }, ([page]) =>
        page?.epoch === sent ? singlePageWrite(user, token) : undefined,
      )
      .catch(this.#onFault);
  }
}
