/**
 * Refuses the requests of an app's retired versions (core/sync/app-versions.ts), for the router and the calls of a WebSocket.
 * Accounts are left out, so that people can still sign in and out.
 *
 * A change of the setting cuts the open reads of the retired versions within its commit, so they get no later document. It also ends
 * `_news` for the other versions, whose devices have to tell the new setting to the older tabs for which they sync.
 */

import { failure } from '../../../core/errors/errors.ts';
import {
  appVersionMinSection,
  appVersionParameter,
  isAppVersion,
  retiredVersionReason,
} from '../../../core/sync/app-versions.ts';
import type { ClientExchange, HttpExchange } from '../exchange/exchange.ts';
import { classifyReadOrWrite } from './strategy-routing.ts';

/** The endpoints of the node that tell of databases. */
const serverEndpoints: ReadonlySet<string> = new Set(['_news', '_shared', '_template_updates']);

/** Undefined: the request names no app, or no version of it is retired. */
export function appVersionMinOf(exchange: ClientExchange): number | undefined {
  const app = appOf(exchange);
  const text = app && exchange.services.settings?.sections().get(appVersionMinSection)?.get(app.name);
  // An admin can write the document of settings past all checks.
  return text !== undefined && isAppVersion(text) ? Number(text) : undefined;
}

/** @throws TercetError `app_outdated` */
export function refuseRetiredApp(exchange: ClientExchange): void {
  const reason = refusalOf(exchange);
  if (reason !== undefined) throw failure('app_outdated', reason);
}

/** As {@link refuseRetiredApp}, for a request that may stay open. */
export function refuseRetiredAppUntilAnswered(exchange: HttpExchange): void {
  if (appOf(exchange) === undefined) return;
  refuseRetiredApp(exchange);
  const isNews = exchange.segments[0] === '_news';
  // A write that has begun gets its answer.
  if (!isNews && classifyReadOrWrite(exchange) !== 'read') return;
  const versionMin = appVersionMinOf(exchange);
  const stop = exchange.services.settings?.onChange(() => {
    if (refusalOf(exchange) !== undefined) exchange.response.destroy();
    else if (isNews && appVersionMinOf(exchange) !== versionMin) exchange.shared.feeds.get(exchange.response)?.();
  });
  if (stop !== undefined) exchange.whenOver(stop);
}

function refusalOf(exchange: ClientExchange): string | undefined {
  return retiredVersionReason(appOf(exchange), appVersionMinOf(exchange));
}

function appOf({ query, segments: [first = '_'] }: ClientExchange) {
  const text = query.get(appVersionParameter);
  if (text === undefined || (first.startsWith('_') && !serverEndpoints.has(first))) return undefined;
  const [name = '', version] = text.split('.');
  return { name, version: Number(version) };
}
