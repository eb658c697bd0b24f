/** Shares a list by a link. The link has its code behind `#`, which browsers do not send to servers. Both steps need a node. */

import { useState, useSyncExternalStore } from 'react';
import { useAttempt } from './attempt.ts';
import { tercet } from './tercet.ts';

export function Invite({ name, title }: { name: string; title: string }) {
  const [link, setLink] = useState('');
  const { attempt, problem } = useAttempt();
  async function invite() {
    const list = tercet.database(name);
    await list.setTitle(title);
    const { code } = await list.invite({ right: 'write' });
    setLink(new URL(`#${code}`, location.href).href);
  }
  return (
    <>
      <button type="button" onClick={() => attempt(invite)}>
        Invite somebody
      </button>
      <output aria-label="Link for one person">{link}</output>
      <p role="alert">{problem}</p>
    </>
  );
}

export function Invitation({ onJoin }: { onJoin: (name: string) => void }) {
  const code = useSyncExternalStore(onHashChange, () => location.hash);
  const { attempt, problem } = useAttempt();
  async function join() {
    onJoin(await tercet.join(code));
    location.replace('#');
  }
  if (!code) return null;
  return (
    <>
      <p className="row">
        <span>You are invited to a list.</span>
        <button type="button" onClick={() => attempt(join)}>
          Join
        </button>
      </p>
      <p role="alert">{problem}</p>
    </>
  );
}

function onHashChange(listener: () => void) {
  addEventListener('hashchange', listener);
  return () => removeEventListener('hashchange', listener);
}
