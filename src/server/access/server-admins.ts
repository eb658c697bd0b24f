/**
 * Keeps the accounts of server admins for authentication (authentication.ts): those of the node's options, and those
 * that were written over HTTP for all nodes.
 *
 * An admin of the options can get a new password over HTTP. The options still name the old one, so the settings keep
 * the hash of that old password beside the new one. When a node starts with an option that does not match this hash,
 * the operator has chosen another password since, and the option counts.
 */

import { failure, TercetError } from '../../core/errors/errors.ts';
import type { AccessControl } from '../../replication/services/node-services.ts';
import type { DynamicClusterConfig } from './dynamic-settings.ts';
import type { KeyRing } from './key-ring.ts';
import { type LoginAccount, sessionTagsOf, sessionTagsOfHash } from './login-account.ts';
import {
  type PasswordHash,
  passwordBytesMax,
  passwordHashFromText,
  passwordHashToText,
  verifyPassword,
} from './password.ts';

export interface ServerAdminsContext {
  /** The admins of the node's options: name → password. */
  readonly admins: ReadonlyMap<string, string>;
  /** Where admins of all nodes are written; absent when that is not possible. */
  readonly settings?: Pick<DynamicClusterConfig, 'sections' | 'write'>;
  readonly loginKeys: KeyRing;
  readonly hash: (password: string) => Promise<PasswordHash>;
  /** Tells the operator which of two passwords counts. */
  readonly notifyOperator?: (text: string) => void;
}

export interface ServerAdmins extends NonNullable<AccessControl['admins']> {
  /** False when the options name no admin: the node then treats everybody as one. */
  readonly areNamed: boolean;
  find(name: string): LoginAccount | undefined;
}

const section = 'admins';
const replacedSection = 'replaced admins';

export async function openServerAdmins(context: ServerAdminsContext): Promise<ServerAdmins> {
  const { loginKeys, settings } = context;
  const byOption = new Map<string, LoginAccount>();
  for (const [name, password] of context.admins) {
    const sessionTags = sessionTagsOf(loginKeys, `admin ${name.length} ${name} ${password}`);
    byOption.set(name, adminAccount(name, await context.hash(password), { state: 'admin', sessionTags }));
  }
  const storedHashOf = (name: string) => settings?.sections().get(section)?.get(name);
  const replacedHashOf = (name: string) => settings?.sections().get(replacedSection)?.get(name);

  /** Hash of a replaced password → whether the options still name that password. */
  const isReplacedByHash = new Map<string, boolean>();
  const checkReplacedPassword = async (name: string, text: string): Promise<void> => {
    const hash = passwordHashFromText(text);
    // The options nearly always still name it, so that is assumed until the hash has been checked.
    isReplacedByHash.set(text, true);
    const isReplaced = hash !== undefined && (await verifyPassword(context.admins.get(name) ?? '', hash));
    isReplacedByHash.set(text, isReplaced);
    context.notifyOperator?.(
      isReplaced
        ? `the password of the admin ${name} is the one written over HTTP, not that of --admin: give --admin a new password to change that`
        : `the password of the admin ${name} is that of --admin, which is newer than the one written over HTTP`,
    );
  };
  const isReplaced = (name: string): boolean => {
    const text = replacedHashOf(name);
    if (text === undefined) return false;
    if (!isReplacedByHash.has(text)) void checkReplacedPassword(name, text);
    return isReplacedByHash.get(text) === true;
  };
  try {
    for (const name of byOption.keys()) {
      const text = storedHashOf(name) && replacedHashOf(name);
      if (text !== undefined) await checkReplacedPassword(name, text);
    }
  } catch (error) {
    // The disk may have lost the users. They come back while the node runs, and the first login of an admin then
    // calls `checkReplacedPassword`.
    if (!(error instanceof TercetError)) throw error;
  }

  const accounts = new Map<string, LoginAccount>();
  const storedAccount = (name: string, text: string): LoginAccount | undefined => {
    const known = accounts.get(name);
    if (known?.state === text) return known;
    const hash = passwordHashFromText(text);
    if (hash === undefined) return undefined;
    const account = adminAccount(name, hash, { state: text, sessionTags: sessionTagsOfHash(loginKeys, hash) });
    accounts.set(name, account);
    return account;
  };
  const find = (name: string): LoginAccount | undefined => {
    const own = byOption.get(name);
    const text = storedHashOf(name);
    if (text === undefined || (own !== undefined && !isReplaced(name))) return own;
    return storedAccount(name, text) ?? own;
  };

  return {
    areNamed: byOption.size > 0,
    find,
    hashes() {
      const names = [...byOption.keys(), ...(settings?.sections().get(section)?.keys() ?? [])];
      const found = [...new Set(names)].toSorted().map((name) => [name, find(name)] as const);
      return new Map(found.flatMap(([name, account]) => (account ? [[name, passwordHashToText(account.hash)]] : [])));
    },
    async write(name, password, audit) {
      if (settings === undefined || byOption.size === 0) {
        throw failure(
          'forbidden',
          'This node was started without an admin, so everybody is one. Start it and its peers with --admin USER:PASSWORD.',
        );
      }
      const own = byOption.get(name);
      if (password === undefined) {
        if (own !== undefined) {
          throw failure(
            'forbidden',
            `${name} is an admin by the option --admin: remove it there and start the nodes again.`,
          );
        }
        if (storedHashOf(name) === undefined) throw failure('not_found', 'unknown_config_value');
        await settings.write([{ section, name, value: undefined }], audit);
        return;
      }
      checkAdmin(name, password);
      const isNothingNew = own !== undefined && find(name) === own && (await verifyPassword(password, own.hash));
      if (isNothingNew) return;
      const hash = passwordHashFromText(password) ?? (await context.hash(password));
      await settings.write(
        [
          { section, name, value: passwordHashToText(hash) },
          { section: replacedSection, name, value: own && passwordHashToText(own.hash) },
        ],
        audit,
      );
    },
  };
}

function adminAccount(
  name: string,
  hash: PasswordHash,
  rest: Pick<LoginAccount, 'state' | 'sessionTags'>,
): LoginAccount {
  return { name, roles: ['_admin'], isAdmin: true, hash, ...rest };
}

function checkAdmin(name: string, password: string): void {
  if (name === '' || name.includes(':')) {
    throw failure('bad_request', "An admin's name has at least one character, and no colon.");
  }
  if (password === '' || Buffer.byteLength(password) > passwordBytesMax) {
    throw failure('bad_request', `An admin's password has 1 to ${passwordBytesMax} bytes.`);
  }
  // A hash in an unknown form must not become the password: everybody who has read the hash could then sign in with it.
  if (/^-(?:hashed|pbkdf2)\b/.test(password) && passwordHashFromText(password) === undefined) {
    throw failure('bad_request', 'This password hash cannot be checked: send the password.');
  }
}
