/**
 * Checks the name and password of Basic auth and of `POST /_session`, for authentication.ts.
 *
 * Checking a password is slow on purpose, and Basic auth repeats the password with every request. Five measures keep that
 * from becoming a weapon against the node: it remembers right passwords, checks equal ones that arrive together once,
 * checks few at a time, keeps a queue for users who signed in from the same address before, and delays the next attempt
 * after wrong ones.
 */

import { createHmac, randomBytes } from 'node:crypto';
import { failure, type TercetError } from '../../core/errors/errors.ts';
import { BoundedMap } from '../../core/runtime/bounded-map.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import type { Principal } from '../../replication/services/node-services.ts';
import type { AuthWorkRequester } from './auth-work-queue.ts';
import { haveSamePassword, type LoginAccount, principalOfAccount } from './login-account.ts';
import { createLoginLockout } from './login-lockout.ts';
import { type PasswordHash, passwordBytesMax } from './password.ts';

/** How long a right password is remembered. */
const rememberedMs = 300_000;
const verifiedMax = 10_000;
const knownSourcesMax = 10_000;

export interface PasswordCredentials {
  readonly name: string;
  readonly password: string;
}

interface LoginAttempt extends PasswordCredentials {
  readonly address: string;
  /** Stands for the name and the password in caches. */
  readonly key: string;
}

export interface PasswordAuthenticatorContext {
  readonly clock: Clock;
  readonly find: (name: string) => LoginAccount | undefined;
  readonly catchUp: (() => Promise<void>) | undefined;
  readonly dummyHash: PasswordHash;
  readonly verify: (requester: AuthWorkRequester, password: string, hash: PasswordHash) => Promise<boolean>;
}

export function createPasswordAuthenticator({ catchUp, clock, find, dummyHash, verify }: PasswordAuthenticatorContext) {
  const verified = createVerifiedLoginCache(clock);
  const lockout = createLoginLockout(clock);
  // The addresses from which each name has signed in. They decide only who waits less when many sign in at once, never whether a
  // password is right, so nothing is lost when a restart forgets them.
  const knownSources = new BoundedMap<string, true>(knownSourcesMax);
  const inFlight = new Map<string, Promise<boolean>>();

  const attempt = async ({ address, name, password }: LoginAttempt, account: LoginAccount | undefined) => {
    // Guesses count for one password. A person who has forgotten it can use the next one at once.
    const lockoutName = `${account?.sessionTags[0]} ${name}`;
    const waitMs = lockout.remainingMs(lockoutName, address);
    if (waitMs > 0) throw lockedOutError(waitMs);
    lockout.begin(lockoutName, address);
    const loginSource = `${address} ${name}`;
    const requester: AuthWorkRequester = knownSources.has(loginSource)
      ? { kind: 'familiar', who: name }
      : { kind: 'stranger', who: address };
    const isRight = await verify(requester, password, account?.hash ?? dummyHash).catch((error: unknown) => {
      // The password was never checked, so this was no wrong guess.
      lockout.withdraw(lockoutName, address);
      throw error;
    });
    if (!isRight || account === undefined) return false;
    lockout.forgive(lockoutName, address);
    knownSources.set(loginSource, true);
    return true;
  };
  const checkSlowly = async (login: LoginAttempt, account: LoginAccount | undefined) => {
    const inFlightKey = `${login.key} ${login.address} ${account?.state}`;
    let outcome = inFlight.get(inFlightKey);
    if (outcome === undefined) {
      outcome = attempt(login, account).finally(() => inFlight.delete(inFlightKey));
      inFlight.set(inFlightKey, outcome);
    }
    if (!(await outcome) || account === undefined) return undefined;
    verified.remember(login.key, account.state);
    return account;
  };
  /**
   * Checks again if the account has another password afterwards. The password may have been replaced during the slow check, and the
   * old one must not open a session then. A user may also have signed up, or changed the password, a moment ago at another node.
   */
  const checkLatest = async (login: LoginAttempt, account: LoginAccount | undefined): Promise<LoginAccount> => {
    const checked = await checkSlowly(login, account);
    if (checked === undefined) await catchUp?.();
    const latest = find(login.name);
    if (!haveSamePassword(latest, account)) return checkLatest(login, latest);
    if (checked === undefined || latest === undefined) throw wrongPasswordError();
    return latest;
  };
  return {
    /** Answers at once, without a promise, when the login is remembered. */
    check(credentials: PasswordCredentials, address: string, by: 'basic' | 'cookie'): Promise<Principal> | Principal {
      if (Buffer.byteLength(credentials.password) > passwordBytesMax) throw wrongPasswordError();
      const account = find(credentials.name);
      const key = verified.keyOf(credentials.name, credentials.password);
      if (account !== undefined && verified.knows(key, account.state)) return principalOfAccount(account, by);
      return checkLatest({ ...credentials, address, key }, account).then((latest) => principalOfAccount(latest, by));
    },
  };
}

function wrongPasswordError(): TercetError {
  return failure('unauthorized', 'Name or password is incorrect.', { subcode: 'wrong_password' });
}

function lockedOutError(waitMs: number): TercetError {
  const seconds = Math.ceil(waitMs / 1000);
  const reason = `Too many failed logins; wait ${seconds} s and try again.`;
  return failure('too_many_requests', reason, { retryAfterSeconds: seconds });
}

interface VerifiedLogin {
  /** The state of the account when the password was checked. */
  readonly state: string;
  readonly checkedAt: number;
}

/**
 * Remembers which logins were right. Memory holds no passwords: the keys are HMACs under a secret that only this process
 * has. An entry holds for one state of the account, so a changed password or role counts at once.
 */
function createVerifiedLoginCache(clock: Clock) {
  const secret = randomBytes(32);
  const entries = new BoundedMap<string, VerifiedLogin>(verifiedMax);
  return {
    /** The key of a name and password; it reveals neither. */
    keyOf: (name: string, password: string) =>
      createHmac('sha256', secret)
        .update(`${Buffer.byteLength(name)}:${name}${password}`)
        .digest('base64'),
    /** Whether this login was right while the account was in `state`. */
    knows(key: string, state: string): boolean {
      const entry = entries.get(key);
      if (entry === undefined) return false;
      if (entry.state === state && clock.monotonic() - entry.checkedAt < rememberedMs) return true;
      entries.delete(key);
      return false;
    },
    remember(key: string, state: string): void {
      entries.set(key, { state, checkedAt: clock.monotonic() });
    },
  };
}
