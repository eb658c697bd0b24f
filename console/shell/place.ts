/** Where the person is. Page, filter and query live in the address: `#/documents?db=orders&from=a`. */

import { computed, signal } from '@preact/signals';
import { type Query, queryText } from '../api/paths.ts';

const hash = signal(location.hash);
addEventListener('hashchange', () => {
  hash.value = location.hash;
});

export const isInLaboratory = computed(() => hash.value.startsWith('#lab'));

export const place = computed(() => {
  const [, page, query] = /^#?\/?([^?]*)(.*)$/.exec(hash.value)!;
  return {
    page: page || 'cluster',
    query: Object.fromEntries(new URLSearchParams(query)) as Partial<Record<string, string>>,
  };
});

export function linkTo(page: string, query: Query = {}): string {
  return `#/${page}${queryText(query)}`;
}

/** A link to the present page that keeps the other parameters. */
export function linkWith(changes: Query): string {
  return linkTo(place.value.page, { ...place.value.query, ...changes });
}

export function go(link: string): void {
  location.hash = link;
  hash.value = location.hash;
}

/** Changes parameters without a step in the browser's history. */
export function amendPlace(changes: Query): void {
  history.replaceState(null, '', linkWith(changes));
  hash.value = location.hash;
}

const lastLinks = new Map<string, string>();
place.subscribe(({ page, query }) => {
  if (query.id === undefined) lastLinks.set(linkTo(page, { db: query.db }), linkTo(page, query));
});

/** A link to a list as the person left it, with its filter and page. */
export function linkBack(page: string, db?: string): string {
  const plain = linkTo(page, { db });
  return lastLinks.get(plain) ?? plain;
}
