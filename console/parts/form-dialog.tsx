import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Dialog } from '../../examples/shared/dialog.tsx';
import { useAction } from './answers.ts';
import { submitted } from './field.tsx';
import { Problem } from './problem.tsx';

interface FormDialogProps {
  readonly title: string;
  /** The word on the button. */
  readonly verb: string;
  readonly isDangerous?: boolean;
  readonly isWide?: boolean;
  /** Gets the text of the fields by their names. The dialog closes when this succeeds, and shows its error otherwise. */
  readonly onSubmit: (field: (name: string) => string) => Promise<unknown>;
  readonly onClose: () => void;
  readonly children: ComponentChildren;
}

/** A form above the page. It is open as long as it is rendered. */
export function FormDialog({ title, verb, isDangerous, isWide = false, onSubmit, onClose, children }: FormDialogProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const action = useAction();
  useLayoutEffect(() => {
    dialog.current?.showModal();
    const first = 'input:not([readonly], [type=radio]), input:checked, select';
    dialog.current?.querySelector<HTMLElement>(first)?.focus();
  }, []);
  const submit = (event: SubmitEvent) => {
    const field = submitted(event);
    void action.run(async () => {
      await onSubmit(field);
      dialog.current?.close();
    });
  };
  return (
    <Dialog title={title} reference={dialog} isWide={isWide} onClose={onClose}>
      <form onSubmit={submit}>
        {children}
        <Problem of={action} />
        <button type="submit" class={isDangerous ? 'danger' : 'main'} aria-busy={action.isBusy}>
          {verb}
        </button>
      </form>
    </Dialog>
  );
}

interface FormButtonProps extends Omit<FormDialogProps, 'onClose'> {
  /** A shorter text for the button than the title. */
  readonly label?: ComponentChildren;
  readonly look?: string;
}

/** A button that opens a form. */
export function FormButton({ label, look, ...form }: FormButtonProps) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" class={look} aria-label={form.title} onClick={() => setOpen(true)}>
        {label ?? form.title}
      </button>
      {isOpen && <FormDialog {...form} onClose={() => setOpen(false)} />}
    </>
  );
}
