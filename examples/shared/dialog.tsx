/** A window above the page, with a title and a button that closes it. */

import { X } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import { dictionary } from './language.ts';

const words = dictionary({ en: { close: 'Close' }, ko: { close: '닫기' } });

interface DialogProps {
  readonly title: string;
  readonly reference: { readonly current: HTMLDialogElement | null };
  readonly children: ComponentChildren;
  readonly isWide?: boolean;
  /** Opens it at once. */
  readonly isOpen?: boolean;
  readonly onClose?: () => void;
}

export function Dialog({ title, reference, children, isWide, isOpen, onClose }: DialogProps) {
  // Without this the browser gives the focus to "Close", and the first words are typed into nothing.
  useLayoutEffect(() => {
    const dialog = reference.current;
    if (dialog?.querySelector('[autofocus]') === null)
      dialog.querySelector('form :is(input, textarea):enabled')?.setAttribute('autofocus', '');
  });
  useLayoutEffect(() => {
    if (isOpen) reference.current?.showModal();
  }, [isOpen, reference]);
  return (
    <dialog ref={reference} class={isWide ? 'wide' : ''} aria-label={title} closedby="any" onClose={onClose}>
      <header>
        <h2>{title}</h2>
        <button type="button" class="icon" aria-label={words().close} onClick={() => reference.current?.close()}>
          <X aria-hidden="true" />
        </button>
      </header>
      {children}
    </dialog>
  );
}
