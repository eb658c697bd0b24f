/** `/_session`: signs a user in, shows the present user, signs out. */

import { shownRoles } from '../../database/admission/validation.ts';
import { failure } from '../../errors/errors.ts';
import type { Principal } from '../../services/services.ts';
import { readBody } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { sendJson } from '../exchange/respond.ts';
import { asObject, member, parseJson } from '../input/json-guard.ts';
import { parseQuery } from '../input/query.ts';
import { forwardedPrefix, tellOfLostCookie } from '../request/browser-guard.ts';
import { cookieFor } from '../request/gate.ts';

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

export function showSession(exchange: Exchange): void {
  const { principal } = exchange;
  const authenticated = handlerNames[principal.by];
  sendJson(exchange, 200, {
    ok: true,
    userCtx: { name: principal.name ?? null, roles: shownRoles(principal) },
    info: {
      authentication_handlers: [...(exchange.services.access.providers ? ['jwt'] : []), 'cookie', 'default'],
      ...(authenticated === undefined ? {} : { authenticated }),
    },
  });
}

export async function openSession(exchange: Exchange): Promise<void> {
  const bytes = await readBody(exchange, signInBytesMax);
  const { name, password } = credentialsOf(exchange.header('content-type'), bytes);
  const remoteAddress = exchange.request.socket.remoteAddress ?? '';
  const { principal, setCookie } = await exchange.services.access.openSession(name, password, remoteAddress);
  const body = { ok: true, name: principal.name ?? null, roles: shownRoles(principal) };
  tellOfLostCookie(exchange);
  sendJson(exchange, 200, body, ['Set-Cookie', cookieFor(exchange, setCookie)]);
}

export function closeSession(exchange: Exchange): void {
  const closed = exchange.services.access.closedSessionCookie();
  // A browser may still have a cookie for the whole host from an earlier release, which would keep the user signed in.
  const ofHost = forwardedPrefix(exchange) === undefined ? [] : ['Set-Cookie', closed];
  sendJson(exchange, 200, { ok: true }, ['Set-Cookie', cookieFor(exchange, closed), ...ofHost]);
}

function credentialsOf(contentType: string | undefined, bytes: Buffer): { name: string; password: string } {
  const isForm = contentType?.toLowerCase().startsWith('application/x-www-form-urlencoded') === true;
  const [name, password] = isForm ? formCredentials(bytes) : jsonCredentials(bytes);
  if (typeof name !== 'string' || typeof password !== 'string') {
    throw failure('bad_request', 'The sign-in needs a `name` and a `password`, both strings.');
  }
  return { name, password };
}

function formCredentials(bytes: Buffer): [unknown, unknown] {
  const form = parseQuery(bytes.toString('utf8'));
  return [form.get('name') ?? form.get('username'), form.get('password')];
}

function jsonCredentials(bytes: Buffer): [unknown, unknown] {
  const object = asObject(parseJson(bytes, signInDepthMax));
  return [member(object, 'name') ?? member(object, 'username'), member(object, 'password')];
}
