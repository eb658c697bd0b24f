/**
 * Holds back the calls of a device in a worker until it has read who is signed in. A page reads that from `localStorage` at once.
 *
 * Reads, writes and the sync begin with `OpenedDeviceDatabase.loaded`, which waits at the gate. The lists below have the other calls
 * that depend on the person.
 */

import type { Device, DeviceDatabase } from './ports/device-types.ts';

const deviceCalls = 'signIn signOut changePassword resetPassword deleteAccount join deleteDatabase request';
const databaseCalls = 'invite withdraw people setRight setTitle leave mayWrite forget';

export class StartupGate {
  readonly #read: () => Promise<void>;
  #reading: Promise<void> | undefined;
  #isOpen = false;

  constructor(read: () => Promise<void>) {
    this.#read = read;
  }

  /** After a failure the next call tries again. */
  readonly opened = (): Promise<void> => {
    this.#reading ??= this.#read().then(
      () => {
        this.#isOpen = true;
      },
      (error) => {
        this.#reading = undefined;
        throw error;
      },
    );
    return this.#reading;
  };

  guardDevice(device: Device): void {
    this.#guard(device, deviceCalls);
  }

  guardDatabase(database: DeviceDatabase<object>): void {
    this.#guard(database, databaseCalls);
  }

  #guard(target: object, names: string): void {
    for (const name of names.split(' ')) {
      const call = Reflect.get(target, name).bind(target);
      Reflect.set(target, name, (...given: unknown[]) =>
        this.#isOpen ? call(...given) : this.opened().then(() => call(...given)),
      );
    }
  }
}
