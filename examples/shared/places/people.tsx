/** The people of a shared place. Managers invite, change rights and remove; everybody may leave. */

import { X } from 'lucide-preact';
import type { SelectHTMLAttributes } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { People as AllPeople, NewInvitation, Right } from 'tercet/device';
import { tercet, user } from '../device.ts';
import { IconButton } from '../icon-button.tsx';
import { language } from '../language.ts';
import { useRequest } from '../request.tsx';
import { linkWith } from './invitation.tsx';
import { labelOf, type Place } from './places.ts';
import { words } from './words.ts';

export function People<T extends object>({ place }: { place: Place<T> }) {
  const { database } = place;
  const [{ people, invitations }, show] = useState<Omit<AllPeople, 'roles'>>({ people: [] });
  const [guestRight, setGuestRight] = useState<Right>('write');
  const [latest, setLatest] = useState<NewInvitation>();
  const { run: runWith, problem } = useRequest();
  const run = (request: () => Promise<unknown>) => runWith(request, { 409: words().lastManager });
  const change = (request?: () => Promise<unknown>) =>
    run(async () => {
      await request?.();
      show(await database.people());
    });
  const isOffline = place.sync.value.state === 'offline';
  useEffect(() => void change(), [isOffline, place.right.value]);
  const label = labelOf(place);
  // Only managers get the invitations.
  const manages = invitations !== undefined;
  return (
    <>
      <ul class="members" aria-label={words().people}>
        {people.map(({ name, right }) => (
          <li key={name}>
            <span>{name === user ? words().you(name) : name}</span>
            <RightChoice
              aria-label={words().rightOf(name)}
              value={right === 'admin' ? 'manage' : right}
              disabled={!manages}
              onChosen={(chosen) => change(() => database.setRight(name, chosen))}
            />
            {manages && name !== user && (
              <IconButton
                icon={X}
                label={words().remove(name)}
                onClick={() => confirm(words().reallyRemove(name)) && change(() => database.setRight(name, 'none'))}
              />
            )}
          </li>
        ))}
        {invitations?.map(({ id, right, expires }) => (
          <li key={id}>
            <small>
              {words().unused(new Date(expires).toLocaleDateString(language.value))} · {words().rights[right]}
            </small>
            <IconButton icon={X} label={words().withdraw} onClick={() => change(() => database.withdraw(id))} />
          </li>
        ))}
      </ul>
      {manages && (
        <div class="line">
          {/* biome-ignore lint/a11y/noLabelWithoutControl: RightChoice is a select. */}
          <label>
            {words().guest}
            <RightChoice value={guestRight} onChosen={setGuestRight} />
          </label>
          <button
            type="button"
            class="main"
            onClick={() => change(() => database.invite({ right: guestRight }).then(setLatest))}
          >
            {words().invite}
          </button>
        </div>
      )}
      {latest && invitations?.some(({ id }) => id === latest.id) && <Link key={latest.id} code={latest.code} />}
      {problem}
      <div class="row">
        <button type="button" onClick={() => confirm(words().reallyLeave(label)) && run(() => database.leave())}>
          {words().leave}
        </button>
        {place.right.value === 'manage' && (
          <button
            type="button"
            class="danger"
            onClick={() => confirm(words().reallyDelete(label)) && run(() => tercet.deleteDatabase(place.key))}
          >
            {words().delete}
          </button>
        )}
      </div>
    </>
  );
}

function RightChoice({
  onChosen,
  ...others
}: SelectHTMLAttributes<HTMLSelectElement> & { onChosen: (right: Right) => unknown }) {
  return (
    <select {...others} onChange={({ currentTarget }) => onChosen(currentTarget.value as Right)}>
      {Object.entries(words().rights).map(([right, text]) => (
        <option key={right} value={right}>
          {text}
        </option>
      ))}
    </select>
  );
}

/** The link gets the focus, so a screen reader reads it and a keyboard copies it. Plain HTTP has no clipboard. */
function Link({ code }: { code: string }) {
  const [isCopied, setCopied] = useState(false);
  const link = linkWith(code);
  return (
    <div class="line">
      <label>
        {words().link}
        <input readOnly value={link} ref={select} />
      </label>
      {navigator.clipboard && (
        <button type="button" onClick={() => navigator.clipboard.writeText(link).then(() => setCopied(true))}>
          {isCopied ? words().copied : words().copy}
        </button>
      )}
    </div>
  );
}

function select(field: HTMLInputElement | null): void {
  field?.focus();
  field?.select();
}
