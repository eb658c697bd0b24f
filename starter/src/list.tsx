/** One list. Each edit is stored on the device at once, so none of them waits for the network. */

import { type SubmitEvent, useRef } from 'react';
import { useLive } from 'tercet/react';
import type { Item } from '../tercet.config.ts';
import { useAttempt } from './attempt.ts';
import { SyncStatus } from './sync-status.tsx';
import { tercet } from './tercet.ts';

export function List({ name }: { name: string }) {
  const list = tercet.database<Item>(name);
  // The query gives its result again after each change, by this person or by others.
  const { documents: items = [], error } = useLive(list, { sort: ['name'] });
  const { attempt, problem } = useAttempt();
  const rows = useRef<HTMLUListElement>(null);

  function add(event: SubmitEvent<HTMLFormElement>) {
    event.preventDefault();
    const item = { name: String(new FormData(event.currentTarget).get('item')), done: false, count: 1 };
    event.currentTarget.reset();
    attempt(() => list.add(item));
  }
  const addOne = (id: string) => list.update(id, (item) => item && { ...item, count: item.count + 1 });

  return (
    <>
      <form className="row" onSubmit={add}>
        <input name="item" aria-label="New item" placeholder="New item" autoComplete="off" required />
        <button type="submit">Add</button>
      </form>
      <ul ref={rows} aria-label="Items" tabIndex={-1}>
        {items.map((item) => (
          <li key={item._id} className="row">
            <label>
              <input
                type="checkbox"
                checked={item.done}
                onChange={() => attempt(() => list.save(item, { done: !item.done }))}
              />
              {item.count} × {item.name}
            </label>
            <button type="button" aria-label={`More ${item.name}`} onClick={() => attempt(() => addOne(item._id))}>
              More
            </button>
            <button
              type="button"
              aria-label={`Delete ${item.name}`}
              // The button goes with its item, so the list takes the keyboard's focus.
              onClick={() => attempt(() => list.remove(item).then(() => rows.current?.focus()))}
            >
              Delete
            </button>
          </li>
        ))}
      </ul>
      <p role="alert">{problem || error?.message}</p>
      <SyncStatus list={list} />
    </>
  );
}
