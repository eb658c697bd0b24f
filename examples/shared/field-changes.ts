/** Compares documents member by member, as the nodes do. */

/** A member's path, and a short hash of its value. */
export interface Change {
  readonly member: string;
  readonly hash: number;
}

/** The innermost members in which `after` differs from `before`. An array is one value. */
export function changesOf(before: unknown, after: unknown, path: readonly string[] = []): readonly Change[] {
  if (isObject(after)) {
    const earlier = isObject(before) ? before : {};
    const names = Object.keys({ ...earlier, ...after });
    return names.flatMap((name) => changesOf(earlier[name], after[name], [...path, name]));
  }
  const [was, is] = [before, after].map((value) => JSON.stringify(value) ?? '') as [string, string];
  return was === is ? [] : [{ member: path.join('.'), hash: hashOf(is) }];
}

export function hashOf(text: string): number {
  let hash = 0;
  for (let at = 0; at < text.length; at++) hash = (Math.imul(hash, 65_599) + text.charCodeAt(at)) >>> 0;
  return hash;
}

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
