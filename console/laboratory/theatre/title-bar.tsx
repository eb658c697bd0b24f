import { Check, LayoutGrid, Link } from 'lucide-preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Dialog } from '../../../examples/shared/dialog.tsx';
import { dictionary } from '../../../examples/shared/language.ts';
import { Bar } from '../../shell/bar.tsx';

const words = dictionary({
  en: {
    all: 'Scenarios',
    link: 'Link',
    copy: 'Copy',
    copied: 'Copied',
    holds: 'This link holds the whole run, with everything that you did.',
  },
  ko: {
    all: '시나리오',
    link: '링크',
    copy: '복사',
    copied: '복사됨',
    holds: '이 링크에는 직접 한 조작까지 실행 전체가 담겨 있습니다.',
  },
});

/** Names the tab, and moves the focus to the heading, so that a screen reader begins there. */
export function Title({ text }: { text: string }) {
  const heading = useRef<HTMLHeadingElement>(null);
  useLayoutEffect(() => heading.current?.focus({ preventScroll: true }), []);
  useLayoutEffect(() => {
    document.title = `${text} · Tercet`;
  }, [text]);
  return (
    <h1 class="lab-title" ref={heading} tabIndex={-1}>
      {text}
    </h1>
  );
}

export function TitleBar({ title, hash }: { title: string; hash?: () => string }) {
  const [link, setLink] = useState<string>();
  const share = hash && (
    <button
      type="button"
      class="plain lab-share"
      aria-label={words().link}
      onClick={() => setLink(new URL(hash(), location.href).href)}
    >
      <Link aria-hidden="true" /> <span class="wide-only">{words().link}</span>
    </button>
  );
  return (
    <Bar actions={share}>
      <a class="lab-all" href="#lab" aria-label={words().all}>
        <LayoutGrid aria-hidden="true" /> <span class="wide-only">{words().all}</span>
      </a>
      <Title text={title} />
      {link && <LinkDialog link={link} onClose={() => setLink(undefined)} />}
    </Bar>
  );
}

function LinkDialog({ link, onClose }: { link: string; onClose: () => void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const field = useRef<HTMLInputElement>(null);
  const [isCopied, setCopied] = useState(false);
  function copy() {
    field.current!.select();
    // Browsers offer `navigator.clipboard` only over HTTPS and on localhost.
    setCopied(document.execCommand('copy'));
  }
  return (
    <Dialog title={words().link} reference={dialog} isOpen onClose={onClose}>
      <label>
        {words().holds}
        <input ref={field} readOnly value={link} />
      </label>
      <button type="button" class="main" aria-live="polite" autofocus onClick={copy}>
        {isCopied && <Check aria-hidden="true" />} {isCopied ? words().copied : words().copy}
      </button>
    </Dialog>
  );
}
