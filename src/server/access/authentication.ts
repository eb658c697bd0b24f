/**
 * Authenticates HTTP requests, and handles logins and sign-ups. wiring/access.ts creates it for the HTTP server.
 *
 * A request may carry a peer's proof, a provider's token (Bearer), a session cookie, or a name and password (Basic), looked at in
 * this order. A request without any is anonymous, or an admin while the node has no admins at all. Wrong credentials are refused,
 * not ignored. An expired or forged cookie is ignored, as in CouchDB, so that signing in again works.
 */

import { isUtf8 } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import { limits } from '../../core/config/config.ts';
import { failure } from '../../core/errors/errors.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import type { AccessControl, Principal, RequestCredentials } from '../../replication/services/node-services.ts';
import { type AccountLookupContext, createAccountLookup } from './account-lookup.ts';
import { createAuthWorkQueue } from './auth-work-queue.ts';
import { createLiveEditingTokenSigner } from './editor-tokens.ts';
import { invalidTokenError } from './jwt-claims.ts';
import type { JwtVerifier } from './jwt-verifier.ts';
import { equalsInConstantTime, type KeyRing } from './key-ring.ts';
import { type LoginAccount, principalOfAccount, refreshPrincipal } from './login-account.ts';
import { userLoginMsOf } from './login-length.ts';
import { parseOnBehalfOfHeader } from './on-behalf-of.ts';
import {
  hashPassword,
  isFastPasswordHash,
  type PasswordHash,
  pbkdf2IterationsDefault,
  verifyPassword,
} from './password.ts';
import { createPasswordAuthenticator, type PasswordCredentials } from './password-authenticator.ts';
import { createPeerAuthProofVerifier, type PeerAuthProofVerifier } from './peer-proof.ts';
import { openServerAdmins, type ServerAdminsContext } from './server-admins.ts';
import { createSessionCookieSigner, type SessionCookieSigner } from './session-cookie.ts';
import { createUserDocumentHooks, type UserDocumentHooksContext, userDocumentIdPrefix } from './user-documents.ts';

export interface AccessControlContext
  extends Omit<AccountLookupContext, 'admins'>,
    Omit<ServerAdminsContext, 'hash'>,
    Pick<UserDocumentHooksContext, 'beforeChange' | 'beforeCreation' | 'isNamedAdmin'> {
  /** The secrets that the nodes of the cluster share. Empty: this node takes no peers. */
  readonly peerSecrets: KeyRing;
  /** Whether logins of the old secret end with it. Otherwise they are renewed under the new one. */
  readonly endsLogins?: boolean;
  /** The nodes whose release is too old for a peer, each with the reason to refuse its requests. */
  readonly tooOldPeers?: ReadonlyMap<string, string>;
  readonly clock: Clock;
  /**
   * Waits until this node can read the writes that other nodes acknowledged before the call. It never rejects: a node
   * that cannot catch up goes on with the data that it has.
   */
  readonly catchUp?: () => Promise<void>;
  /** The iterations of a new password hash; tests take fewer. */
  readonly hashIterations?: number | undefined;
  /** How long a session lasts without a request, unless a setting gives users another time. */
  readonly sessionMs: number;
  /** Whether a session alone is too little to set a new password. */
  readonly needsOldPassword?: boolean;
  readonly signUpByOption?: boolean | undefined;
  /** Without them the node ignores a Bearer header, which may be meant for a proxy. */
  readonly tokens?: JwtVerifier | undefined;
}

/** Half of libuv's threads, so that the store always finds a free one. */
const hashesRunningMax = 2;

const anonymous: Principal = { name: undefined, roles: [], isAdmin: false, isPeer: false, by: 'anonymous' };
const adminParty: Principal = { name: undefined, roles: ['_admin'], isAdmin: true, isPeer: false, by: 'admin-party' };

/** Slow, because it hashes the admins' passwords. */
export async function createAccessControl(context: AccessControlContext): Promise<AccessControl> {
  const { clock, tokens } = context;
  const hashIterations = context.hashIterations ?? pbkdf2IterationsDefault;
  const authWork = createAuthWorkQueue({
    runningMax: hashesRunningMax,
    waitingMax: 2 * limits.passwordsWaitingMax,
    waitingPerRequesterMax: limits.passwordsWaitingMax,
  });
  const hash = (password: string) => hashPassword(password, hashIterations);
  const admins = await openServerAdmins({ ...context, hash });
  const accounts = createAccountLookup({ ...context, admins });
  // Passwords for unknown names are checked against this hash, so that the time of an answer does not tell which names exist.
  const dummyHash: PasswordHash = {
    kind: 'pbkdf2',
    salt: randomBytes(16).toString('hex'),
    derivedKey: randomBytes(32),
    iterations: hashIterations,
    digest: 'sha256',
  };
  const authenticator = createPasswordAuthenticator({
    clock,
    find: accounts.find,
    catchUp: context.catchUp,
    dummyHash,
    verify: (requester, password, hash) =>
      authWork.run(requester, async () => {
        const isRight = await verifyPassword(password, hash);
        // A hash of an old CouchDB takes less time to check. The second check hides which users have one.
        if (isFastPasswordHash(hash)) await verifyPassword(password, dummyHash);
        return isRight;
      }),
  });
  // An app chooses only for its users. A server admin's login opens every database.
  const sessionMsOf = (name: string) =>
    (admins.find(name) ? undefined : userLoginMsOf(context.settings?.sections())) ?? context.sessionMs;
  const cookies = createSessionCookieSigner(context.loginKeys, context.sessionMs, { ...context, sessionMsOf });
  const peerProofVerifier =
    context.peerSecrets.length === 0 ? undefined : createPeerAuthProofVerifier(context.peerSecrets, clock);
  const withoutCredentials = admins.areNamed ? anonymous : adminParty;
  const hooks = createUserDocumentHooks({
    ...context,
    current: (id) => {
      const stored = context.readUser(id);
      return stored && JSON.parse(Buffer.from(stored.body).toString());
    },
    // Guesses at an old password are counted like those of one more address.
    checkOldPassword: context.needsOldPassword
      ? (name, password) => authenticator.check({ name, password }, `session of ${name}`, 'basic')
      : undefined,
    // Only users who have signed in reach these hooks.
    hash: (password, by) => authWork.run({ kind: 'new_password', who: `user:${by.name}` }, () => hash(password)),
  });
  const cookieLoginOf = (cookieHeader: string | undefined) =>
    accountOfCookie(cookieHeader, cookies, accounts.find, clock);
  const authenticateClient = (
    credentials: RequestCredentials,
    cookieLogin: { readonly account: LoginAccount } | undefined,
  ) => {
    if (cookieLogin !== undefined) return principalOfAccount(cookieLogin.account, 'cookie');
    const basic = parseBasic(credentials.authorization);
    return basic === undefined ? withoutCredentials : authenticator.check(basic, credentials.remoteAddress, 'basic');
  };
  // The rules of databases know people by their names, so a token with an admin's name would pass for that admin there.
  const refuseAdminName = (person: Principal) => {
    if (tokens?.hasPlainNames && admins.find(person.name ?? ''))
      throw invalidTokenError('it has the name of a server admin');
    return person;
  };
  return {
    authenticate(credentials) {
      if (credentials.peerProof !== undefined && peerProofVerifier !== undefined)
        return authenticatePeer(credentials, peerProofVerifier, context);
      const { authorization = '', remoteAddress } = credentials;
      if (tokens !== undefined && /^bearer( |$)/i.test(authorization)) {
        const person = tokens.check(authorization.slice('bearer'.length).trim(), remoteAddress);
        return person instanceof Promise ? person.then(refuseAdminName) : refuseAdminName(person);
      }
      const cookieLogin = cookieLoginOf(credentials.cookie);
      // Another node may have signed the cookie for a user, or a password, that has not reached this node yet.
      const mayBeNew = cookieLogin === undefined && cookies.read(credentials.cookie, clock.now()) !== undefined;
      if (!mayBeNew || context.catchUp === undefined) return authenticateClient(credentials, cookieLogin);
      return context.catchUp().then(() => authenticateClient(credentials, cookieLoginOf(credentials.cookie)));
    },
    findUser: accounts.find,
    refreshPrincipal: (principal) => refreshPrincipal(principal, accounts.find),
    async openSession(name, password, remoteAddress) {
      const principal = await authenticator.check({ name, password }, remoteAddress, 'cookie');
      const tags = accounts.find(name)?.sessionTags ?? [];
      return { principal, setCookie: cookies.issue(name, tags, clock.now()) };
    },
    async signUp(document, address) {
      const name = String(document._id).slice(userDocumentIdPrefix.length);
      if (admins.find(name) !== undefined) throw failure('conflict');
      const signUpHooks = createUserDocumentHooks({
        beforeCreation: context.beforeCreation,
        current: () => undefined,
        hash: (password) => authWork.run({ kind: 'new_password', who: address }, () => hash(password)),
      });
      // The rules for a user's own document apply: it gets no roles, and no hash of the client's choice.
      return signUpHooks.beforeEdit(document, { ...anonymous, name });
    },
    signUpByOption: tokens?.hasPlainNames ? false : context.signUpByOption,
    providers: tokens && (() => tokens.states()),
    sessionMsOf,
    closedSessionCookie: cookies.expiredCookie,
    userOfSessionCookie: (cookieHeader) => cookies.read(cookieHeader, clock.now())?.name,
    renewedSessionCookie(cookieHeader) {
      const cookieLogin = cookieLoginOf(cookieHeader);
      if (cookieLogin === undefined || !cookies.needsRenewal(cookieLogin, clock.now())) return undefined;
      return cookies.issue(cookieLogin.account.name, cookieLogin.account.sessionTags, clock.now());
    },
    editorTokens: createLiveEditingTokenSigner(context.loginKeys, accounts.find, clock),
    admins,
    documentHooks: (databaseName) => (databaseName === '_users' ? hooks : undefined),
  };
}

/**
 * @throws TercetError `unauthorized`; `service_unavailable` when only the clocks or the release are wrong. The client behind the
 * peer would take a 401 for a wrong password.
 */
function authenticatePeer(
  credentials: RequestCredentials,
  peerProofVerifier: PeerAuthProofVerifier,
  { tooOldPeers }: AccessControlContext,
): Principal {
  const { peerProof = '', method, target, onBehalfOf } = credentials;
  const outcome = peerProofVerifier.check(peerProof, { method, target, onBehalfOf });
  switch (outcome.kind) {
    case 'proven':
      if (tooOldPeers?.has(outcome.node)) throw failure('service_unavailable', tooOldPeers.get(outcome.node));
      if (onBehalfOf !== undefined) return principalOnBehalfOf(onBehalfOf);
      return { name: outcome.node, roles: ['_admin'], isAdmin: true, isPeer: true, by: 'peer' };
    case 'clocks_differ': {
      const seconds = Math.round(Math.abs(outcome.differenceMs) / 1000);
      const reason = `The clocks of the two nodes differ by ${seconds} s: set them (NTP).`;
      throw failure('service_unavailable', reason);
    }
    case 'before_start': {
      const seconds = Math.ceil(outcome.waitMs / 1000);
      const reason = `This node has just started, and the peer's clock is ${seconds} s behind: try again after that time.`;
      throw failure('service_unavailable', reason, { retryAfterSeconds: seconds });
    }
    case 'refused':
      throw failure('unauthorized', 'The proof of this peer is not valid: the nodes need the same secret.');
  }
}

function principalOnBehalfOf(text: string): Principal {
  const principal = parseOnBehalfOfHeader(text);
  if (principal === undefined) throw failure('unauthorized', 'The peer does not say on whose behalf it asks.');
  return principal;
}

/** The name and password of a Basic header; undefined for anything else, which counts as no credentials. */
function parseBasic(authorization: string | undefined): PasswordCredentials | undefined {
  const encoded = /^basic +([\w+/-]+={0,2}) *$/i.exec(authorization ?? '')?.[1];
  if (encoded === undefined) return undefined;
  const bytes = Buffer.from(encoded, 'base64');
  // Python's requests and old browsers write Latin-1. Latin-1 text with umlauts is hardly ever valid UTF-8 by chance.
  const text = bytes.toString(isUtf8(bytes) ? 'utf8' : 'latin1');
  const colon = text.indexOf(':');
  return colon < 1 ? undefined : { name: text.slice(0, colon), password: text.slice(colon + 1) };
}

function accountOfCookie(
  cookieHeader: string | undefined,
  cookies: SessionCookieSigner,
  find: (name: string) => LoginAccount | undefined,
  clock: Clock,
) {
  const cookieLogin = cookies.read(cookieHeader, clock.now());
  const account = cookieLogin && find(cookieLogin.name);
  if (cookieLogin === undefined || account === undefined) return undefined;
  const isCurrent = equalsInConstantTime(cookieLogin.tag, account.sessionTags[cookieLogin.keyIndex]!);
  return isCurrent ? { ...cookieLogin, account } : undefined;
}
