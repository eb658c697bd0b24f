import { Trash2 } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import { dictionary } from '../../examples/shared/language.ts';
import { FormButton } from './form-dialog.tsx';

const words = dictionary({
  en: { verb: 'Delete', title: (name: string) => `Delete ${name}` },
  ko: { verb: '삭제', title: (name) => `${name} 삭제` },
});

interface DeleteButtonProps {
  readonly name: string;
  readonly onDelete: (field: (name: string) => string) => Promise<unknown>;
  /** Says what follows from it. */
  readonly children: ComponentChildren;
}

export function DeleteButton({ name, onDelete, children }: DeleteButtonProps) {
  return (
    <FormButton
      title={words().title(name)}
      verb={words().verb}
      label={<Trash2 aria-hidden="true" />}
      look="icon delete"
      isDangerous
      onSubmit={onDelete}
    >
      {children}
    </FormButton>
  );
}
