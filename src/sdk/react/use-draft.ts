/** The hook for a document into which a person types. */

import { useMemo } from 'react';
import type { Id } from '../client/client.ts';
import type { DeviceDatabase, Draft } from '../device/ports/device-types.ts';
import { useResource, useScope } from './external-store.ts';
import { type DraftState, heldDraftOf, personCheckOf } from './held-draft.ts';

export interface LiveDraft<Body> extends Pick<Draft<Body>, 'isSaved' | 'value'> {
  /** The reason why the last save failed, or why the nodes refuse the shown edit or the person. */
  readonly error: Error | undefined;
  /** True until the draft has a `value` or is `ready`, which includes a bounded wait for a first sync. */
  readonly isLoading: boolean;
  /** Sets fields of `value` at once; undefined removes one. It also works while the draft loads, and after the component has gone. */
  readonly change: (fields: Partial<Body>) => void;
}

const loading: DraftState<never> = { value: undefined, isLoading: true, isSaved: true, error: undefined };

/**
 * A draft of a device's document, for controlled inputs. It saves while the person types, and when the component goes.
 * @example
 * const { value, change } = useDraft(tasks, id);
 * return <input value={value?.title ?? ''} onChange={(event) => change({ title: event.target.value })} />;
 */
export function useDraft<Body extends object>(
  database: Pick<DeviceDatabase<Body>, 'draft' | 'key' | 'subscribe' | 'sync'>,
  id: Id,
): LiveDraft<Body> {
  const scope = useScope(database);
  const state = useResource<DraftState<Body>>([scope, id], loading, (show, signal) => {
    const held = heldDraftOf(database, id);
    let shown = loading as DraftState<Body>;
    held.hold(() => {
      const next = held.state;
      if (Object.entries(next).some(([name, value]) => value !== shown[name as never])) show(next);
      shown = next;
    }, signal);
  });
  // biome-ignore lint/correctness/useExhaustiveDependencies: the scope stands for the database.
  const change = useMemo(() => {
    const checkPerson = personCheckOf(database);
    return (fields: Partial<Body>) => {
      checkPerson();
      heldDraftOf(database, id).change(fields);
    };
  }, [scope, id]);
  return { ...state, change };
}
