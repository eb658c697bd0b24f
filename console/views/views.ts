/** Reads and writes the views of design documents. All other members of a design document keep their text. */

import { isJsonObject, type JsonObject } from '../../src/core/document/json/json-values.ts';
import { pathOf } from '../api/paths.ts';
import { ask, hasStatus } from '../api/requests.ts';
import { deleteStored, readStored, writeStored } from '../documents/stored.ts';
import { fieldTextsOf, objectText } from '../json/text.ts';
import { words } from './words.ts';

export const designPrefix = '_design/';

export interface ViewName {
  /** The id of the design document. */
  readonly id: string;
  readonly name: string;
}

export interface ViewSource {
  readonly map: string;
  /** Empty: none. */
  readonly reduce: string;
}

export type View = ViewName & ViewSource;

function sourceOf(view: unknown): ViewSource | undefined {
  if (!isJsonObject(view) || typeof view.map !== 'string') return undefined;
  return { map: view.map, reduce: typeof view.reduce === 'string' ? view.reduce : '' };
}

export function isSameSource(a: ViewSource | undefined, b: ViewSource | undefined): boolean {
  return a?.map === b?.map && a?.reduce === b?.reduce;
}

export async function listViews(db: string, signal: AbortSignal): Promise<readonly View[]> {
  const asking = { query: { include_docs: true }, signal };
  const { rows } = await ask<{ rows: { id: string; doc: JsonObject }[] }>(pathOf(db, '_design_docs'), asking);
  return rows.flatMap(({ id, doc: { views } }) =>
    Object.entries(isJsonObject(views) ? views : {}).flatMap(([name, view]) => {
      const source = name === 'lib' ? undefined : sourceOf(view);
      return source ? [{ id, name, ...source }] : [];
    }),
  );
}

interface ViewChange {
  /** What the person saw. Undefined: the view is new. */
  readonly before: ViewSource | undefined;
  /** Undefined deletes the view. */
  readonly after: ViewSource | undefined;
}

/** Refuses to write over a view that the person has not seen. Changes of other views do not stand in the way. */
export async function changeView(db: string, { id, name }: ViewName, { before, after }: ViewChange): Promise<void> {
  if (name === 'lib') throw new Error(words().reserved);
  const stored = await readStored({ db, id }).catch((error) => {
    if (!hasStatus(error, 404)) throw error;
  });
  const design = fieldTextsOf(stored?.body ?? '{}');
  if (design.get('language') === '"query"') throw new Error(words().ofIndexes);
  const views = fieldTextsOf(design.get('views') ?? '{}');
  const present = views.get(name) ?? '{}';
  if (!isSameSource(sourceOf(JSON.parse(present)), before)) throw new Error(before ? words().changed : words().taken);
  if (after === undefined) views.delete(name);
  else {
    const view = fieldTextsOf(present).set('map', JSON.stringify(after.map));
    if (after.reduce === '') view.delete('reduce');
    else view.set('reduce', JSON.stringify(after.reduce));
    views.set(name, objectText(view));
  }
  design.set('views', objectText(views));
  const others = [...design.keys(), ...Object.keys(stored?.attachments ?? {})].filter(
    (field) => field !== 'views' && field !== 'language',
  );
  if (stored && views.size === 0 && others.length === 0) await deleteStored(stored);
  else await writeStored(stored ?? { db, id }, objectText(design));
}
