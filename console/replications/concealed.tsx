import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Stored } from '../documents/stored.ts';
import { hasCredentials } from './ends.ts';
import { words } from './words.ts';

/** Shows a replication's document with credentials only when the person asks, because others may see the screen. */
export function Concealed({ stored, children }: { readonly stored: Stored; readonly children: ComponentChildren }) {
  const [isShown, setShown] = useState(() => {
    if (stored.db !== '_replicator') return true;
    const { source, target } = JSON.parse(stored.body);
    return ![source, target].some(hasCredentials);
  });
  if (isShown) return children;
  return (
    <p class="note">
      {words().concealed}{' '}
      <button type="button" onClick={() => setShown(true)}>
        {words().reveal}
      </button>
    </p>
  );
}
