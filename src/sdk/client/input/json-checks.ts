/**
 * Tells a program of each value that would change its meaning as JSON (json-losses.ts), in the calls of the client and the device.
 *
 * A total loss in a document or selector is always an error. Released programs may rely on any other loss, such as `undefined` for an
 * optional filter. So that is a warning, and an error only with the option `strictJson`.
 */

import { invalidCallError, SchemaError } from '../client-errors.ts';
import type { ClientOptions } from '../types/client-types.ts';
import { type JsonLoss, jsonLossesOf, spreadLossOf } from './json-losses.ts';

export type JsonStrictness = Pick<ClientOptions, 'strictJson'>;

/** A server may connect once for each of its requests, so all clients share these. Documents cannot use up the warnings of queries. */
const warned = { writes: new Set<string>(), queries: new Set<string>() };
const warningsMax = 100;
const warningLengthMax = 300;

/** @throws SchemaError with the path of the field */
export function checkDocumentIsJson(document: unknown, strictness: JsonStrictness = {}): void {
  checkWrite(jsonLossesOf(document, 'document'), strictness);
}

/** @throws SchemaError with the path of the field */
export function checkPatchIsJson(patch: unknown, strictness: JsonStrictness): void {
  checkWrite(jsonLossesOf(patch, 'patch'), strictness);
}

/** For an object whose fields a call copies into a document. The document needs its own check. @throws SchemaError */
export function checkSpreadIsJson(fields: unknown, strictness: JsonStrictness): void {
  const message = spreadLossOf(fields);
  if (message) checkWrite([{ message, path: [] }], strictness);
}

/** @throws RequestError 400 with the path of the field */
export function checkSelectorIsJson(selector: unknown, strictness: JsonStrictness = {}): void {
  checkQuery(jsonLossesOf({ selector }, 'selector'), strictness);
}

/** Released programs may give any value here, so no loss counts as total. @throws RequestError 400 with the name of the argument */
export function checkArgumentsAreJson(byName: object, strictness: JsonStrictness): void {
  checkQuery(
    jsonLossesOf(byName, 'argument').map(({ message, path }) => ({ message, path })),
    strictness,
  );
}

/**
 * For a device, which takes a query that a node would refuse. Programs hand on objects with fields of their own, so another field
 * counts only where it may stand for the missing selector.
 * @param known the names that the call reads, separated by spaces @throws RequestError 400
 */
export function checkQueryHasNoIgnoredParts(query: object, known: string, strictness: JsonStrictness): void {
  const { limit, selector } = query as { limit?: number; selector?: object };
  const ignored = Object.entries(selector ? {} : query)
    .filter(([name, value]) => value !== undefined && !known.split(' ').includes(name))
    .map(([name]) => ({ path: [name], message: `This call ignores that field. It takes: ${known}.` }));
  const odd = (limit ?? 0) >= 0 ? [] : [{ path: ['limit'], message: 'A limit is a number from 0.' }];
  checkQuery([...ignored, ...odd], strictness);
}

function checkWrite(losses: readonly JsonLoss[], strictness: JsonStrictness): void {
  const error = refuseOrWarn(losses, strictness, warned.writes);
  if (error) throw error;
}

function checkQuery(losses: readonly JsonLoss[], strictness: JsonStrictness): void {
  const error = refuseOrWarn(losses, strictness, warned.queries);
  if (error) throw invalidCallError(error.reason);
}

function refuseOrWarn(losses: readonly JsonLoss[], { strictJson }: JsonStrictness, said: Set<string>) {
  const refused = losses.find(({ isTotal }) => isTotal || strictJson);
  if (refused) return new SchemaError([{ message: refused.message, path: refused.path }]);
  for (const { message, path } of losses) {
    // All items of an array count as one field.
    const field = path.map((name) => (/^\d+$/.test(name) ? '*' : name)).join('.');
    // A slice may keep its whole source in memory, and `join` makes a copy.
    const text = [...`${field || 'document'}: ${message}`.slice(-warningLengthMax)].join('');
    if (said.size >= warningsMax || said.has(text)) continue;
    const last = said.add(text).size === warningsMax ? ' Further fields get no warning.' : '';
    console.warn(`Tercet: ${text} With the option \`strictJson: true\`, the call fails instead.${last}`);
  }
  return undefined;
}
