/** Paths of the API. They have no slash in front, because the API may stand behind a prefix. */

import { dictionary } from '../../examples/shared/language.ts';

const words = dictionary({
  en: {
    unreachable: (name: string) => `A browser cannot ask for the name "${name}".`,
    reserved: 'Only the id of a design document may begin with an underscore.',
  },
  ko: {
    unreachable: (name) => `브라우저에서는 요청할 수 없는 이름입니다: "${name}"`,
    reserved: '밑줄로 시작하는 ID는 디자인 문서에만 쓸 수 있습니다.',
  },
});

export type Query = Readonly<Record<string, string | number | boolean | undefined>>;

/** Leaves out parameters that are undefined or empty. */
export function queryText(query: Query): string {
  const pairs = Object.entries(query)
    .filter(([, value]) => value !== undefined && value !== '')
    .map(([name, value]) => `${name}=${encodeURIComponent(String(value).toWellFormed())}`);
  return pairs.length === 0 ? '' : `?${pairs.join('&')}`;
}

/** `pathOf('a/b', 'c d')` is `a%2Fb/c%20d`. */
export function pathOf(...names: readonly string[]): string {
  for (const name of names) if (!isAddressable(name)) throw new Error(words().unreachable(name));
  return names.map(encodeURIComponent).join('/');
}

export function documentPath(db: string, id: string): string {
  const design = '_design/';
  if (id.startsWith(design)) return pathOf(db, '_design', id.slice(design.length));
  // Such a path would lead to an endpoint.
  if (id.startsWith('_')) throw new Error(words().reserved);
  return pathOf(db, id);
}

/** Browsers take `.` and `..` for steps in a path, also when they are encoded. */
export function isAddressable(name: string): boolean {
  return !/^\.{0,2}$/.test(name);
}

/** The parameters for the names that begin with `prefix`. */
export function rangeOf(prefix: string, from = prefix): Query {
  return { startkey: JSON.stringify(from), endkey: JSON.stringify(`${prefix}\u{10ffff}`) };
}
