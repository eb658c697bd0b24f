/** Shows how the sync is doing, and each trouble that only the person can end. */

import type { DeviceDatabase } from 'tercet/device';
import { useSync } from 'tercet/react';
import type { Item } from '../tercet.config.ts';
import { useAttempt } from './attempt.ts';

export function SyncStatus({ list }: { list: DeviceDatabase<Item> }) {
  const { state, reason, unsent, refused, isOutdated } = useSync(list);
  const { attempt, problem } = useAttempt();
  return (
    <>
      <p role="status">
        {state}, {unsent} unsent
        {state !== 'offline' && reason && `: ${reason}`}
      </p>
      {state === 'needs-reload' && (
        <p role="alert" className="row">
          <span>{isOutdated ? 'This version of the app is retired.' : 'This tab has lost its storage.'}</span>
          <button type="button" onClick={() => location.reload()}>
            Reload
          </button>
        </p>
      )}
      {refused.map((edit) => (
        <p key={edit.rev} role="alert" className="row">
          <span>
            Not saved: {edit.document._deleted ? 'a deletion' : edit.document.name}. {edit.reason}
          </span>
          <button type="button" onClick={() => attempt(() => list.retry(edit))}>
            Send again
          </button>
          <button type="button" onClick={() => attempt(() => list.dismiss(edit))}>
            Dismiss
          </button>
        </p>
      ))}
      <p role="alert">{problem}</p>
    </>
  );
}
