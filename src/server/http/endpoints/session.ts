/** HTTP handlers (routes.ts) of `/_session`: sign a user in with a cookie or a token, show the present user, and sign out. */

import { failure } from '../../../core/errors/errors.ts';
import type { Principal } from '../../../replication/services/node-services.ts';
import { effectiveRolesOf } from '../../../storage/database/admission/write-validator.ts';
import { valueOfSetCookie } from '../../access/session-cookie.ts';
import { ownJsonField, requireJsonObject } from '../../operations/json-arguments.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readRequestBody } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { parseQueryString } from '../input/query-parameters.ts';
import { parseRequestJson } from '../input/request-json.ts';
import { proxyPathPrefixOf, warnOfCrossSiteCookie } from '../request/browser-guard.ts';
import { sentLoginOf, setCookieHeaderFor } from '../request/login-headers.ts';

const signInBytesMax = 8_192;
const signInDepthMax = 4;

/** CouchDB's names for the ways to authenticate. */
const handlerNames: Readonly<Record<Principal['by'], string | undefined>> = {
  'admin-party': 'default',
  anonymous: undefined,
  basic: 'default',
  cookie: 'cookie',
  peer: 'peer',
  token: 'jwt',
};

export function handleGetSession(exchange: HttpExchange): void {
  const { principal } = exchange;
  const authenticated = handlerNames[principal.by];
  sendJsonResponse(exchange, 200, {
    ok: true,
    userCtx: { name: principal.name ?? null, roles: effectiveRolesOf(principal) },
    info: {
      authentication_handlers: [...(exchange.services.access.providers ? ['jwt'] : []), 'cookie', 'default'],
      ...(authenticated === undefined ? {} : { authenticated }),
    },
  });
}

export async function handleLogin(exchange: HttpExchange): Promise<void> {
  const bytes = await readRequestBody(exchange, signInBytesMax);
  const { name, password, wantsToken } = parseSignIn(exchange.header('content-type'), bytes);
  const remoteAddress = exchange.request.socket.remoteAddress ?? '';
  const { principal, setCookie } = await exchange.services.access.openSession(name, password, remoteAddress);
  const token = wantsToken ? valueOfSetCookie(setCookie) : undefined;
  const body = { ok: true, name: principal.name ?? null, roles: effectiveRolesOf(principal), token };
  if (!wantsToken) warnOfCrossSiteCookie(exchange);
  announceSignOut(exchange, principal.name);
  sendJsonResponse(exchange, 200, body, ['Set-Cookie', setCookieHeaderFor(exchange, setCookie)]);
}

export function handleLogout(exchange: HttpExchange): void {
  announceSignOut(exchange);
  const closed = exchange.services.access.closedSessionCookie();
  // A browser may still have a cookie for the whole host from an earlier release, which would keep the user signed in.
  const ofHost = proxyPathPrefixOf(exchange) === undefined ? [] : ['Set-Cookie', closed];
  sendJsonResponse(exchange, 200, { ok: true }, ['Set-Cookie', setCookieHeaderFor(exchange, closed), ...ofHost]);
}

/** @param nextUser the user whose cookie replaces that of the request */
function announceSignOut(exchange: HttpExchange, nextUser?: string): void {
  const { access, signOuts } = exchange.services;
  const user = access.userOfSessionCookie?.(sentLoginOf(exchange));
  if (user !== undefined && user !== nextUser) signOuts?.announce(user);
}

function parseSignIn(contentType: string | undefined, bytes: Buffer) {
  const isForm = contentType?.toLowerCase().startsWith('application/x-www-form-urlencoded') === true;
  const fields = isForm
    ? Object.fromEntries(parseQueryString(bytes.toString('utf8')))
    : requireJsonObject(parseRequestJson(bytes, signInDepthMax));
  const name = ownJsonField(fields, 'name') ?? ownJsonField(fields, 'username');
  const password = ownJsonField(fields, 'password');
  if (typeof name !== 'string' || typeof password !== 'string') {
    throw failure('bad_request', 'The sign-in needs a `name` and a `password`, both strings.');
  }
  return { name, password, wantsToken: ownJsonField(fields, 'token') === true };
}
