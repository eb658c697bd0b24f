import { Paperclip } from 'lucide-preact';
import { useRef } from 'preact/hooks';
import { askedNode } from '../api/nodes.ts';
import { isAddressable, queryText } from '../api/paths.ts';
import { request } from '../api/requests.ts';
import { attachmentPath, type Stored } from '../documents/stored.ts';
import { words } from '../documents/words.ts';
import { useAction } from '../parts/answers.ts';
import { DeleteButton } from '../parts/delete-button.tsx';
import { shownBytes } from '../parts/figures.ts';
import { Problem } from '../parts/problem.tsx';
import type { OpenDocument } from './open-document.ts';

async function attach(stored: Stored, file: File): Promise<void> {
  const headers = { 'content-type': file.type || 'application/octet-stream' };
  await request(attachmentPath(stored, file.name), {
    method: 'PUT',
    query: { rev: stored.rev },
    headers,
    body: file,
  });
}

async function detach(stored: Stored, name: string): Promise<void> {
  await request(attachmentPath(stored, name), { method: 'DELETE', query: { rev: stored.rev } });
}

function linkOf(stored: Stored, name: string): { readonly href: string } | undefined {
  if (!isAddressable(name)) return undefined;
  return { href: askedNode.value + attachmentPath(stored, name) + queryText({ rev: stored.rev }) };
}

export function Attachments({ open }: { readonly open: OpenDocument }) {
  const action = useAction();
  const chooser = useRef<HTMLInputElement>(null);
  const send = async () => {
    const files = [...chooser.current!.files!];
    chooser.current!.value = '';
    for (const file of files) await open.change((stored) => attach(stored, file));
  };
  return (
    <section class="card">
      <div class="heading">
        <h3>{words().attachments}</h3>
        <button type="button" aria-busy={action.isBusy} onClick={() => action.isBusy || chooser.current?.click()}>
          <Paperclip aria-hidden="true" /> {action.isBusy ? words().sending : words().attach}
        </button>
        <input type="file" multiple hidden ref={chooser} onChange={() => action.run(send)} />
      </div>
      <Problem of={action} />
      {Object.entries(open.stored.value.attachments).map(([name, { length }]) => (
        <div key={name} class="heading">
          <a {...linkOf(open.stored.value, name)} target="_blank" rel="noreferrer">
            {name}
          </a>
          <small>{shownBytes(length)}</small>
          <DeleteButton name={name} onDelete={() => open.change((stored) => detach(stored, name))}>
            <p>{words().detaching}</p>
          </DeleteButton>
        </div>
      ))}
    </section>
  );
}
