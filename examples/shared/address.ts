/** The open document is named behind `#` in the address, so the browser's "back" and bookmarks work. */

import { signal } from '@preact/signals';

export const address = signal(read());

addEventListener('hashchange', () => {
  address.value = read();
});

export function linkTo(place: string): string {
  return `#${encodeURIComponent(place)}`;
}

/** `replace` is for a place that is gone: "back" does not lead there again. */
export function go(place: string, way: 'assign' | 'replace' = 'assign'): void {
  location[way](linkTo(place));
  address.value = place;
}

function read(): string {
  const place = location.hash.slice(1);
  try {
    return decodeURIComponent(place);
  } catch {
    // A person has typed a name such as "100%".
    return place;
  }
}
