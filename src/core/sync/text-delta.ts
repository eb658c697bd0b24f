/**
 * The format of a text's difference from another one, and how to apply it. Deltas of revisions and of positions use it.
 *
 *     {"cups":2}   [8,-1,"12"]   {"cups":12}
 *
 * A positive number copies so many UTF-16 code units of the base, a negative one skips them, and a string is inserted. The rest
 * of the base is copied.
 */

export type TextDelta = readonly (number | string)[];

/** A delta for another base gives a wrong text and no error, so the caller needs a checksum or a base that is certain. */
export function applyTextDelta(base: string, delta: TextDelta): string {
  let [text, at] = ['', 0];
  for (const step of delta) {
    if (typeof step === 'string') text += step;
    else {
      if (step > 0) text += base.slice(at, at + step);
      at += Math.abs(step);
    }
  }
  return text + base.slice(at);
}
