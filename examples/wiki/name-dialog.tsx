import { useRef } from 'preact/hooks';
import { Dialog } from '../shared/dialog.tsx';
import { isTaken } from './pages.ts';
import { words } from './words.ts';

interface NameDialogProps {
  readonly title: string;
  /** The present name of a page that is renamed. */
  readonly name?: string;
  readonly onChosen: (name: string) => unknown;
  readonly onClose: () => void;
}

export function NameDialog({ title, name, onChosen, onClose }: NameDialogProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const field = useRef<HTMLInputElement>(null);
  const typed = () => field.current!.value.normalize().trim();
  const problemOf = (wanted: string) => {
    if (!/^[^[\]|~]+$/.test(wanted)) return words().badName;
    return wanted !== name && isTaken(wanted) ? words().takenName : '';
  };
  return (
    <Dialog title={title} reference={dialog} isOpen onClose={onClose}>
      <form method="dialog" onSubmit={() => typed() === name || onChosen(typed())}>
        <label>
          {words().name}
          <input
            ref={field}
            defaultValue={name}
            required
            maxLength={100}
            onFocus={() => field.current!.select()}
            onInput={() => field.current!.setCustomValidity(problemOf(typed()))}
          />
        </label>
        {name !== undefined && <small>{words().linksFollow}</small>}
        <button type="submit" class="main">
          {name === undefined ? words().create : words().rename}
        </button>
      </form>
    </Dialog>
  );
}
