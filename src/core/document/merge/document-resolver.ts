/**
 * Chooses the conflict rule for one document, for every place where a node or a device merges. A shared text needs the rule `text`,
 * but a database with that resolver would merge every field named `text` by words:
 *
 *     {"text": "Hello", "yjs": "AAEC…"}    merges by `text`
 *     {"text": "3 apples"}                 merges by the resolver of its database
 *
 * This file imports no Yjs, so a device can ask before it loads that.
 */

const base64 = /^[\w+/]+={0,2}$/;
const decoder = new TextDecoder();

/**
 * @param resolver that of the database. `last-write-wins` stands, because the app has chosen to discard edits
 * @param revisions the sides, or the revisions that an edit compares. One shared text among them is enough
 */
export function resolverOfDocument<Resolver extends string | undefined>(
  resolver: Resolver,
  revisions: readonly { readonly body: string | Uint8Array }[],
): Resolver | 'text' {
  if (resolver === 'text' || resolver === 'last-write-wins') return resolver;
  return revisions.some(({ body }) => holdsSharedText(body)) ? 'text' : resolver;
}

/** A merge of texts writes `text` and `yjs` anew, so an app's own field of that name must not count. */
function holdsSharedText(body: string | Uint8Array): boolean {
  const json = typeof body === 'string' ? body : decoder.decode(body);
  if (!json.includes('"yjs":"')) return false;
  const { text, yjs } = JSON.parse(json);
  return typeof text === 'string' && typeof yjs === 'string' && yjs.length % 4 === 0 && base64.test(yjs);
}
