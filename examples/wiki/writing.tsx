/** The editor of a page, with buttons for people who know no Markdown. */

import { markdownKeymap, markdownLanguage } from '@codemirror/lang-markdown';
import { HighlightStyle, syntaxHighlighting } from '@codemirror/language';
import { EditorView, keymap } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import { Bold, Heading, ImagePlus, Italic, Link, List } from 'lucide-preact';
import { useRef } from 'preact/hooks';
import type { Awareness } from 'y-protocols/awareness';
import type { Text } from 'yjs';
import { IconButton } from '../shared/icon-button.tsx';
import { Editor, toggleLines } from '../shared/text/editor.tsx';
import { storeImage } from './images.tsx';
import { words } from './words.ts';

const look = HighlightStyle.define([
  { tag: [tags.heading1, tags.heading2, tags.heading3], fontWeight: '700', fontSize: '1.15em' },
  { tag: [tags.heading, tags.strong], fontWeight: '700' },
  { tag: tags.emphasis, fontStyle: 'italic' },
  { tag: [tags.link, tags.url], color: 'var(--accent)' },
  { tag: [tags.processingInstruction, tags.monospace, tags.quote], color: 'var(--quiet)' },
]);

const extension = [
  markdownLanguage,
  syntaxHighlighting(look),
  keymap.of([
    ...markdownKeymap,
    { key: 'Mod-b', run: (view) => surround(view, '**') },
    { key: 'Mod-i', run: (view) => surround(view, '*') },
  ]),
  EditorView.domEventHandlers({
    // Office programs add a picture of the words that a person copies.
    paste: ({ clipboardData }, view) => !clipboardData?.getData('text/plain') && addImages(view, clipboardData?.files),
    drop: ({ dataTransfer }, view) => addImages(view, dataTransfer?.files),
  }),
];

function surround(view: EditorView, before: string, after = before): true {
  const { from, to } = view.state.selection.main;
  view.dispatch({
    changes: [
      { from, insert: before },
      { from: to, insert: after },
    ],
    selection: { anchor: from + before.length, head: to + before.length },
  });
  view.focus();
  return true;
}

/** @returns whether there are any */
function addImages(view: EditorView, files: FileList | null | undefined): boolean {
  for (const file of files ?? [])
    void storeImage(file).then((image) => view.dispatch(view.state.replaceSelection(`\n\n${image}\n\n`)));
  return Boolean(files?.length);
}

export function Writing({ shared, awareness }: { shared: Text; awareness: Awareness }) {
  const view = useRef<EditorView>(null);
  const chooser = useRef<HTMLInputElement>(null);
  const { tools, text, hint } = words();
  return (
    <>
      <div class="tools formats">
        <IconButton icon={Heading} label={tools.heading} onClick={() => toggleLines(view.current!, '## ', /^#+ /)} />
        <IconButton icon={Bold} label={tools.bold} onClick={() => surround(view.current!, '**')} />
        <IconButton icon={Italic} label={tools.italic} onClick={() => surround(view.current!, '*')} />
        <IconButton icon={List} label={tools.list} onClick={() => toggleLines(view.current!, '- ', /^[-*] /)} />
        <IconButton icon={Link} label={tools.link} onClick={() => surround(view.current!, '[[', ']]')} />
        <IconButton icon={ImagePlus} label={tools.image} onClick={() => chooser.current!.click()} />
        <input
          ref={chooser}
          type="file"
          accept="image/*"
          multiple
          hidden
          onChange={({ currentTarget }) => {
            addImages(view.current!, currentTarget.files);
            currentTarget.value = '';
          }}
        />
      </div>
      <Editor
        shared={shared}
        awareness={awareness}
        view={view}
        label={text}
        hint={hint}
        isReadOnly={false}
        takesFocus
        extension={extension}
      />
    </>
  );
}
