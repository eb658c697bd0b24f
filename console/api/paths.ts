/** Paths of the API. They have no slash in front, because the API may stand behind a prefix. */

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
  return names.map(encodeURIComponent).join('/');
}
