/**
 * Tells a node what an app's `upgrade` does to the documents of a write (core/document/merge/claimed-upgrade.ts). Otherwise the node
 * would take a stored part of the upgrade for the program's edit, and an old app's concurrent value would hide the program's.
 */

import { isJsonObject, type JsonObject, ownFieldIfJsonObject } from '../../../core/document/json/json-values.ts';
import type { MovedField } from '../../../core/document/merge/renamed-fields.ts';
import { differingNames, isSameValue } from './document-differences.ts';

type Path = readonly string[];

/** As a node takes it. */
export interface UpgradeClaim {
  readonly moved: readonly { readonly from: Path; readonly to: string; readonly rename: boolean }[];
  readonly applied: readonly string[];
  readonly replaced: readonly Path[];
}

/** A document as it is stored, as the program has seen it, as the program has written it, and as it will be stored. */
export type WriteShapes = readonly [base: JsonObject, seen: JsonObject, next: JsonObject, form: JsonObject];

/** The limits of nodes. */
const [fieldsMax, pathLengthMax] = [256, 8];
/** A URL has room for so much JSON. */
const queryLengthMax = 8_000;

/** Undefined when the node needs to know nothing. */
export function claimOf(moved: readonly MovedField[], [base, seen, next, form]: WriteShapes): UpgradeClaim | undefined {
  const upgraded = differingNames(base, seen).filter((name) => name[0] !== '_');
  const replaced = upgraded.flatMap((name) => changedPaths([name], seen[name], next[name]));
  const applied = upgraded.filter((name) => !isSameValue(base[name], form[name]));
  const needed = moved
    .filter(({ to }) => !isSameValue(base[to], form[to]) || !isSameValue(seen[to], next[to]))
    .map(({ from, isRename, to }) => ({ from, to, rename: isRename }));
  // Without a claim, a node refuses a write that keeps an old field, even one that the upgrade ignores.
  const isKeptUnmoved = (name: string) =>
    base[name] !== undefined && isSameValue(base[name], form[name]) && !moved.some(({ from }) => from[0] === name);
  const isNeeded = upgraded.some(isKeptUnmoved) || needed.length + applied.length + replaced.length > 0;
  return isNeeded ? { moved: needed, applied, replaced } : undefined;
}

function changedPaths(path: Path, before: unknown, after: unknown): Path[] {
  if (!isJsonObject(before) || !isJsonObject(after)) return isSameValue(before, after) ? [] : [path];
  return Object.keys({ ...before, ...after }).flatMap((name) =>
    changedPaths([...path, name], ownFieldIfJsonObject(before, name), ownFieldIfJsonObject(after, name)),
  );
}

export function isWithinLimits(claim: UpgradeClaim): boolean {
  const lists = [claim.moved.map(({ from }) => from), claim.applied.map((name) => [name]), claim.replaced];
  const fits = (paths: readonly Path[]) =>
    paths.length <= fieldsMax && paths.every(({ length }) => length <= pathLengthMax);
  return lists.every(fits) && JSON.stringify([claim]).length <= queryLengthMax;
}

/** The parameter of a request, or the field of its body where a URL is too short. Earlier releases refuse that field in a transaction. */
export function requestPartsOf(claims: readonly (UpgradeClaim | undefined)[]): {
  readonly query?: { readonly upgrades: string };
  readonly body?: { readonly upgrades: typeof claims };
} {
  if (!claims.some(Boolean)) return {};
  const upgrades = JSON.stringify(claims);
  return upgrades.length <= queryLengthMax ? { query: { upgrades } } : { body: { upgrades: claims } };
}

/** @param claims at the indexes of their documents */
export function bulkBodyOf(texts: readonly string[], claims: readonly (UpgradeClaim | undefined)[]): string {
  return `{"docs":[${texts}]${claims.some(Boolean) ? `,"upgrades":${JSON.stringify(claims)}` : ''}}`;
}
