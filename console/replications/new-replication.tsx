import { useState } from 'preact/hooks';
import { createStored } from '../documents/stored.ts';
import { Field } from '../parts/field.tsx';
import { FormButton } from '../parts/form-dialog.tsx';
import { words } from './words.ts';

type End = 'source' | 'target';

function create(field: (name: string) => string): Promise<unknown> {
  const endOf = (end: End) => {
    const url = field(end).trim();
    const basic = { username: field(`${end}-user`), password: field(`${end}-password`) };
    return basic.username === '' ? url : { url, auth: { basic } };
  };
  const body = {
    source: endOf('source'),
    target: endOf('target'),
    continuous: field('continuous') !== '',
    create_target: field('create') !== '',
  };
  return createStored({ db: '_replicator', id: field('id').trim() }, JSON.stringify(body));
}

export function NewReplication({ onDone }: { readonly onDone: () => void }) {
  return (
    <FormButton
      title={words().add}
      verb={words().start}
      look="main"
      onSubmit={(field) => create(field).then(onDone)}
    >
      <Field label={words().name} name="id" required />
      <EndFields end="source" />
      <EndFields end="target" />
      <label class="check">
        <input type="checkbox" name="continuous" defaultChecked /> {words().continuous}
      </label>
      <label class="check">
        <input type="checkbox" name="create" /> {words().create}
      </label>
    </FormButton>
  );
}

function EndFields({ end }: { readonly end: End }) {
  const [isRemote, setRemote] = useState(false);
  return (
    <>
      <Field
        label={words()[end]}
        name={end}
        placeholder={words().end}
        required
        onInput={(event) => setRemote(event.currentTarget.value.includes('://'))}
      />
      {isRemote && (
        <div class="inline">
          <Field label={words().user} name={`${end}-user`} />
          <Field
            label={words().password}
            name={`${end}-password`}
            type="password"
            autocomplete="new-password"
          />
        </div>
      )}
    </>
  );
}
