/**
 * The device that `openDevice` gives where there is no storage, as on a server that renders an app's components. All requests of that
 * server share the object. So it stays loading and signed out, holds no data, and starts nothing. Each read or write fails.
 */

import { randomHex } from '../client/ids/random-ids.ts';
import { newSharedDatabaseName } from '../client/people/shared-database-names.ts';
import { connectingStatus } from './ports/connecting-status.ts';
import type { Device, DeviceDatabase, Draft } from './ports/device-types.ts';

const reason = 'Without IndexedDB, as on a server, a device needs the option `storage`, such as memoryStorage().';

function fail(): never {
  throw new TypeError(reason);
}

const reject = async () => fail();
const rejectingLoop = () => ({ [Symbol.asyncIterator]: () => ({ next: reject }), page: reject });
const subscribe = () => () => {};
const close = async () => {};

function each<Name extends string, Call>(names: readonly Name[], call: Call): Record<Name, Call> {
  return Object.fromEntries(names.map((name) => [name, call])) as Record<Name, Call>;
}

export function createPlaceholderDevice(): Device {
  const key = randomHex();
  return {
    ...each(['signIn', 'signOut', 'signUp', 'changePassword', 'resetPassword', 'deleteAccount'], reject),
    ...each(['join', 'deleteDatabase', 'request'], reject),
    key,
    user: undefined,
    login: { hasEnded: false, subscribe },
    database: (name) => createPlaceholderDatabase(name, `${key} ${name}`),
    newDatabase: (template, id) => newSharedDatabaseName(template, undefined, id),
    shared: rejectingLoop,
    subscribe,
    close,
  };
}

function createPlaceholderDatabase<Body extends object>(name: string, key: string): DeviceDatabase<Body> {
  return {
    ...each(['get', 'put', 'add', 'remove', 'bulk', 'update', 'patch', 'save', 'seed', 'settle', 'transact'], reject),
    ...each(['attach', 'attachment', 'createIndex', 'ready', 'sent', 'synced', 'mayWrite', 'move', 'adopt'], reject),
    ...each(['unsentEdits', 'discard', 'dismiss', 'retry', 'refusedAttachment', 'forget', 'updateAll'], reject),
    ...each(['setAccess', 'invite', 'withdraw', 'people', 'setRight', 'setTitle', 'leave'], reject),
    ...each(['all', 'find', 'live', 'changes', 'conflicts', 'liveConflicts'], rejectingLoop),
    key,
    name,
    sync: { ...connectingStatus, reason },
    draft: createPlaceholderDraft,
    subscribe,
    close,
  };
}

function createPlaceholderDraft<Body>(): Draft<Body> {
  return {
    value: undefined,
    get ready() {
      return reject();
    },
    isSaved: true,
    error: undefined,
    change: fail,
    flush: close,
    subscribe,
    close,
  };
}
