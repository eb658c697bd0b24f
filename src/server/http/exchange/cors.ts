/** Computes the CORS headers of HTTP responses and preflights from the settings, for the router and respond.ts. */

import { isLoopbackHost } from '../../../core/config/config.ts';
import type { CorsSettings } from '../../../replication/services/node-services.ts';
import type { HttpExchange } from './exchange.ts';

const exposedHeaders =
  'Content-Type, Content-Length, Accept-Ranges, ETag, Location, Retry-After, X-Couch-Request-ID, Tercet-Login, Tercet-Missing-Index, Tercet-Subcode';
/** Headers that only a cluster sends. */
const exposedByCluster =
  'Tercet-Consistency, Tercet-Leader, Tercet-Position, Tercet-Quorum, Tercet-Receipt, Tercet-Trace, Tercet-Write';

/**
 * Tracing libraries add these to every request of a page: those of the W3C, Sentry, Zipkin and Datadog. A page may send only
 * listed headers, because a node or its proxy may trust others, such as `X-Forwarded-Host` and `X-Remote-User`.
 */
const tracingHeaders = [
  ...['traceparent', 'tracestate', 'baggage', 'sentry-trace'],
  ...['b3', 'x-b3-traceid', 'x-b3-spanid', 'x-b3-parentspanid', 'x-b3-sampled'],
  ...['x-datadog-origin', 'x-datadog-trace-id', 'x-datadog-parent-id', 'x-datadog-sampling-priority'],
];

/** Headers for an answer to another origin. Undefined: the request needs none. */
export function corsResponseHeaders(exchange: HttpExchange): readonly string[] | undefined {
  const { cluster, http } = exchange.services;
  const { cors } = http;
  if (cors === undefined) return undefined;
  const origin = exchange.header('origin');
  if (origin === undefined || corsAllowanceOf(cors, origin) === 'none') return ['Vary', 'Origin'];
  const exposed = cluster === undefined ? exposedHeaders : `${exposedHeaders}, ${exposedByCluster}`;
  // Browsers refuse `*` together with credentials, so the origin itself is named.
  const headers = ['Access-Control-Allow-Origin', origin, 'Vary', 'Origin'];
  if (cors.credentials) headers.push('Access-Control-Allow-Credentials', 'true');
  return [...headers, 'Access-Control-Expose-Headers', exposed];
}

/** The headers that answer a preflight. Undefined: the request is no preflight, or asks for something that is not allowed. */
export function corsPreflightHeaders(exchange: HttpExchange): readonly string[] | undefined {
  if (exchange.method !== 'OPTIONS') return undefined;
  const { cors } = exchange.services.http;
  const wanted = exchange.header('access-control-request-method');
  const origin = exchange.header('origin');
  if (cors === undefined || wanted === undefined || origin === undefined) return undefined;
  // No list of methods keeps a person from signing out.
  const methods = exchange.segments[0] === '_session' ? [...new Set([...cors.methods, 'DELETE'])] : cors.methods;
  if (corsAllowanceOf(cors, origin) === 'none' || !methods.includes(wanted)) return undefined;
  return [
    'Access-Control-Allow-Methods',
    methods.join(', '),
    'Access-Control-Allow-Headers',
    cors.headers.join(', '),
    'Access-Control-Max-Age',
    String(cors.maxAgeSeconds),
  ];
}

/** Whether pages of this origin may use the node, and whether the settings name the origin or allow every page. */
export function corsAllowanceOf(cors: CorsSettings | undefined, origin: string): 'named' | 'every_page' | 'none' {
  if (cors === undefined) return 'none';
  const { origins } = cors;
  if (origins.includes(origin) || (origins.includes('loopback') && isOnLoopback(origin))) return 'named';
  return origins.includes('*') ? 'every_page' : 'none';
}

function isOnLoopback(origin: string): boolean {
  return /^https?:/.test(origin) && URL.canParse(origin) && isLoopbackHost(new URL(origin).hostname);
}

/** The defaults for pages that are allowed. They name no origin. */
export const defaultCorsSettings: CorsSettings = {
  origins: [],
  // PouchDB always asks for credentials. browser-guard.ts decides when they count.
  credentials: true,
  headers: [
    'accept',
    'authorization',
    'content-type',
    'destination',
    'idempotency-key',
    'if-match',
    'if-none-match',
    'last-event-id',
    'origin',
    'range',
    'referer',
    'tercet-after',
    'tercet-trace',
    'x-requested-with',
    ...tracingHeaders,
  ],
  methods: ['GET', 'PUT', 'POST', 'HEAD', 'DELETE', 'COPY', 'PATCH'],
  maxAgeSeconds: 600,
};

export function corsSettingsForOrigins(origins: readonly string[]): CorsSettings | undefined {
  return origins.length === 0 ? undefined : { ...defaultCorsSettings, origins };
}
