/**
 * Keeps a database with `fields` from replicating with one that resolves conflicts by other rules. The other one would count two equal
 * increments once, or discard one, and send the result back as a merge. `ReplicationJob` asks for each batch, because an admin may
 * change the settings while it runs.
 */

import { isDeepStrictEqual } from 'node:util';
import { isJsonObject } from '../../core/document/json/json-values.ts';
import { type MergeSettings, type ReplicationEndpoint, ReplicationEndpointError } from './replication-endpoint.ts';

/** Reads the answer to `GET /{db}`. Undefined: it is not that of a Tercet database. */
export function parseMergeSettings(information: unknown): MergeSettings | undefined {
  if (!isJsonObject(information) || !isJsonObject(information.replication)) return undefined;
  const { fields, resolver, strategy } = information.replication;
  if (typeof strategy !== 'string') return undefined;
  return {
    resolver: typeof resolver === 'string' ? resolver : 'keep',
    fields: isJsonObject(fields) ? fields : undefined,
  };
}

/** @throws ReplicationEndpointError `bad_request`, which names the settings of both */
export async function requireCompatibleMergeSettings(
  { source, target }: Readonly<Record<'source' | 'target', ReplicationEndpoint>>,
  signal: AbortSignal,
): Promise<void> {
  const ofTarget = await target.readMergeSettings(signal);
  if (!resolvesConflicts(ofTarget)) return;
  const ofSource = await source.readMergeSettings(signal);
  if (!resolvesConflicts(ofSource) || isDeepStrictEqual({ ...ofSource.fields }, { ...ofTarget.fields })) return;
  throw new ReplicationEndpointError(
    'fatal',
    'bad_request',
    `${source.displayName} has ${JSON.stringify(ofSource)}, and ${target.displayName} has ${JSON.stringify(ofTarget)}. ` +
      'Their merges would give wrong values. Give both the same `fields`, or let one of them keep its conflicts.',
  );
}

function resolvesConflicts(settings: MergeSettings | undefined): settings is MergeSettings {
  return settings !== undefined && settings.resolver !== 'keep' && settings.resolver !== 'siblings';
}
