/** A CodeMirror in which everybody sees the others type. */

import { markdown } from '@codemirror/lang-markdown';
import { HighlightStyle, syntaxHighlighting } from '@codemirror/language';
import { EditorState } from '@codemirror/state';
import { EditorView, keymap } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import { minimalSetup } from 'codemirror';
import { useEffect, useRef } from 'preact/hooks';
import { yCollab, yUndoManagerKeymap } from 'y-codemirror.next';
import type { LivePage } from './live-page.ts';
import { words } from './words.ts';

const look = HighlightStyle.define([
  { tag: tags.heading, fontWeight: '700', fontSize: '1.15em' },
  { tag: tags.strong, fontWeight: '700' },
  { tag: tags.emphasis, fontStyle: 'italic' },
  { tag: [tags.link, tags.url], color: 'var(--accent)' },
  { tag: [tags.processingInstruction, tags.monospace, tags.quote], color: 'var(--quiet)' },
]);

export function Editor({ page }: { readonly page: LivePage }) {
  const place = useRef<HTMLDivElement>(null);
  const isReadOnly = page.isReadOnly.value;
  useEffect(() => {
    const extensions = [
      keymap.of(yUndoManagerKeymap),
      minimalSetup,
      EditorState.readOnly.of(isReadOnly),
      markdown(),
      syntaxHighlighting(look),
      EditorView.lineWrapping,
      EditorView.contentAttributes.of({ 'aria-label': words().text }),
      yCollab(page.shared, page.awareness),
    ];
    const state = EditorState.create({ doc: page.shared.toString(), extensions });
    const view = new EditorView({ state, parent: place.current! });
    view.focus();
    return () => view.destroy();
  }, [page, isReadOnly]);
  return <div ref={place} class="writing" />;
}
