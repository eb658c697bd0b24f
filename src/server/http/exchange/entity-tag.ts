/**
 * Parses HTTP entity tags (ETag) for conditional reads and writes of documents. Clients send them back as `"1-a"`,
 * without quotes when typed by hand, as `W/"1-a"` after nginx has compressed the response, and as `"1-a-gzip"` after
 * Apache or Caddy have.
 */

/** The text inside a tag, for `If-Match`. A header that is no tag is returned without surrounding spaces. */
export function parseEntityTag(header: string): string {
  const [, quoted] = /^(?:W\/)?"(.*)"$/.exec(header.trim()) ?? [];
  return quoted === undefined ? header.trim() : withoutEncoding(quoted);
}

/** Whether `If-None-Match` names `tag`, which includes its quotes. */
export function matchesEntityTag(header: string, tag: string): boolean {
  const wanted = parseEntityTag(tag);
  return header.trim() === '*' || header.split(',').some((candidate) => parseEntityTag(candidate) === wanted);
}

function withoutEncoding(text: string): string {
  return text.replace(/[-;](?:gzip|br|zstd|deflate)$/, '');
}
