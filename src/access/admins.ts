/**
 * Server admins: those of the node's options, and those that were written over HTTP for all nodes.
 *
 * An admin of the options can get a new password over HTTP. The options still name the old one, so the settings keep
 * the hash of that old password beside the new one. When a node starts with an option that does not match this hash,
 * the operator has chosen another password since, and the option counts.
 */

import { failure, TercetError } from '../errors/errors.ts';
import type { Access } from '../services/services.ts';
import { type Account, sessionTagOf, sessionTagOfHash } from './account.ts';
import { hashFromText, hashToText, type PasswordHash, passwordBytesMax, verifyPassword } from './password.ts';
import type { WrittenSettings } from './written-settings.ts';

export interface AdminsContext {
  /** The admins of the node's options: name → password. */
  readonly admins: ReadonlyMap<string, string>;
  /** Where admins of all nodes are written; absent when that is not possible. */
  readonly settings?: Pick<WrittenSettings, 'sections' | 'write'>;
  readonly cookieSecret: Uint8Array;
  readonly hash: (password: string) => Promise<PasswordHash>;
  /** Tells the operator which of two passwords counts. */
  readonly tell?: (text: string) => void;
}

export interface Admins extends NonNullable<Access['admins']> {
  /** False when the options name no admin: the node then treats everybody as one. */
  readonly areNamed: boolean;
  find(name: string): Account | undefined;
}

const section = 'admins';
const replacedSection = 'replaced admins';

export async function openAdmins(context: AdminsContext): Promise<Admins> {
  const { cookieSecret, settings } = context;
  const byOption = new Map<string, Account>();
  for (const [name, password] of context.admins) {
    const sessionTag = sessionTagOf(cookieSecret, `admin ${name.length} ${name} ${password}`);
    byOption.set(name, adminAccount(name, await context.hash(password), { state: 'admin', sessionTag }));
  }
  const written = (name: string) => settings?.sections().get(section)?.get(name);
  const replaced = (name: string) => settings?.sections().get(replacedSection)?.get(name);

  /** Hash of a replaced password → whether the options still name that password. */
  const verdicts = new Map<string, boolean>();
  const judge = async (name: string, text: string): Promise<void> => {
    const hash = hashFromText(text);
    // The options nearly always still name it, so that is assumed until the hash has been checked.
    verdicts.set(text, true);
    const isReplaced = hash !== undefined && (await verifyPassword(context.admins.get(name) ?? '', hash));
    verdicts.set(text, isReplaced);
    context.tell?.(
      isReplaced
        ? `the password of the admin ${name} is the one written over HTTP, not that of --admin: give --admin a new password to change that`
        : `the password of the admin ${name} is that of --admin, which is newer than the one written over HTTP`,
    );
  };
  const isReplaced = (name: string): boolean => {
    const text = replaced(name);
    if (text === undefined) return false;
    if (!verdicts.has(text)) void judge(name, text);
    return verdicts.get(text) === true;
  };
  try {
    for (const name of byOption.keys()) {
      const text = written(name) && replaced(name);
      if (text !== undefined) await judge(name, text);
    }
  } catch (error) {
    // The disk may have lost the users. They come back while the node runs, and the first login of an admin then
    // calls `judge`.
    if (!(error instanceof TercetError)) throw error;
  }

  const accounts = new Map<string, Account>();
  const writtenAccount = (name: string, text: string): Account | undefined => {
    const known = accounts.get(name);
    if (known?.state === text) return known;
    const hash = hashFromText(text);
    if (hash === undefined) return undefined;
    const account = adminAccount(name, hash, {
      state: text,
      sessionTag: sessionTagOfHash(cookieSecret, hash),
    });
    accounts.set(name, account);
    return account;
  };
  const find = (name: string): Account | undefined => {
    const own = byOption.get(name);
    const text = written(name);
    if (text === undefined || (own !== undefined && !isReplaced(name))) return own;
    return writtenAccount(name, text) ?? own;
  };

  return {
    areNamed: byOption.size > 0,
    find,
    hashes() {
      const names = [...byOption.keys(), ...(settings?.sections().get(section)?.keys() ?? [])];
      const found = [...new Set(names)].toSorted().map((name) => [name, find(name)] as const);
      return new Map(found.flatMap(([name, account]) => (account ? [[name, hashToText(account.hash)]] : [])));
    },
    async write(name, password) {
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
        if (written(name) === undefined) throw failure('not_found', 'unknown_config_value');
        await settings.write([{ section, name, value: undefined }]);
        return;
      }
      checkAdmin(name, password);
      const isNothingNew = own !== undefined && find(name) === own && (await verifyPassword(password, own.hash));
      if (isNothingNew) return;
      const hash = hashFromText(password) ?? (await context.hash(password));
      await settings.write([
        { section, name, value: hashToText(hash) },
        { section: replacedSection, name, value: own && hashToText(own.hash) },
      ]);
    },
  };
}

function adminAccount(
  name: string,
  hash: PasswordHash,
  { state, sessionTag }: Pick<Account, 'state' | 'sessionTag'>,
): Account {
  return { name, roles: ['_admin'], isAdmin: true, hash, state, sessionTag };
}

function checkAdmin(name: string, password: string): void {
  if (name === '' || name.includes(':')) {
    throw failure('bad_request', "An admin's name has at least one character, and no colon.");
  }
  if (password === '' || Buffer.byteLength(password) > passwordBytesMax) {
    throw failure('bad_request', `An admin's password has 1 to ${passwordBytesMax} bytes.`);
  }
  // A hash in an unknown form must not become the password: everybody who has read the hash could then sign in with it.
  if (/^-(?:hashed|pbkdf2)\b/.test(password) && hashFromText(password) === undefined) {
    throw failure('bad_request', 'This password hash cannot be checked: send the password.');
  }
}
