/** Binary search in a sorted list of texts, for the census of databases and the list of live documents. */

/** The index of a text, or the index at which it belongs. */
export function lowerBound(sorted: readonly string[], text: string): number {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (sorted[middle]! < text) low = middle + 1;
    else high = middle;
  }
  return low;
}
