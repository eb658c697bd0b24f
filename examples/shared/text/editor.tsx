/** A CodeMirror on a shared text. Undo takes back only this person's edits. */

import { standardKeymap } from '@codemirror/commands';
import { EditorState, type Extension } from '@codemirror/state';
import { EditorView, keymap, placeholder } from '@codemirror/view';
import type { RefObject } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { yCollab, yUndoManagerKeymap } from 'y-codemirror.next';
import type { Awareness } from 'y-protocols/awareness';
import type { Text } from 'yjs';

interface EditorProps {
  readonly shared: Text;
  /** Shows the cursors of others. */
  readonly awareness?: Awareness;
  readonly label: string;
  readonly hint: string;
  readonly isReadOnly: boolean;
  readonly takesFocus: boolean;
  readonly extension: Extension;
  /** Gets the editor, for the buttons of the app. */
  readonly view: RefObject<EditorView | null>;
}

export function Editor({ shared, awareness, label, hint, isReadOnly, takesFocus, extension, view }: EditorProps) {
  const place = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const extensions = [
      extension,
      keymap.of(isReadOnly ? [] : [...yUndoManagerKeymap, ...standardKeymap]),
      EditorState.readOnly.of(isReadOnly),
      EditorView.editable.of(!isReadOnly),
      EditorView.lineWrapping,
      EditorView.contentAttributes.of({
        'aria-label': label,
        tabindex: '0',
        autocapitalize: 'sentences',
        autocorrect: 'on',
      }),
      placeholder(hint),
      yCollab(shared, awareness),
    ];
    const doc = shared.toString();
    const made = new EditorView({
      doc,
      selection: { anchor: doc.length },
      extensions,
      parent: place.current!,
    });
    view.current = made;
    if (takesFocus) made.focus();
    return () => made.destroy();
  }, [shared, label, isReadOnly]);
  return <div ref={place} class="writing" />;
}

/** Puts a mark such as `- ` before the selected lines, or takes it away when all have one that matches the pattern. */
export function toggleLines(view: EditorView, prefix: string, pattern: RegExp): void {
  const { doc, selection } = view.state;
  const [first, last] = [doc.lineAt(selection.main.from).number, doc.lineAt(selection.main.to).number];
  const lines = Array.from({ length: last - first + 1 }, (_, at) => doc.line(first + at));
  const bare = lines.filter(({ text }) => !pattern.test(text));
  const changes = view.state.changes(
    bare.length > 0
      ? bare.map(({ from }) => ({ from, insert: prefix }))
      : lines.map(({ from, text }) => ({ from, to: from + pattern.exec(text)![0].length })),
  );
  view.dispatch({ changes, selection: selection.map(changes, 1) });
  view.focus();
}
