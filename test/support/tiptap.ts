/** Edits a Yjs document as Tiptap does, with its schema, ProseMirror's commands and its binding, but without a page. */

import { getSchema } from '@tiptap/core';
import { joinBackward, setBlockType, splitBlock, toggleMark } from '@tiptap/pm/commands';
import type { Attrs } from '@tiptap/pm/model';
import { wrapInList } from '@tiptap/pm/schema-list';
import { type Command, EditorState, TextSelection } from '@tiptap/pm/state';
import { StarterKit } from '@tiptap/starter-kit';
import { initProseMirrorDoc, updateYFragment } from '@tiptap/y-tiptap';
import type { Doc } from 'yjs';
import { blocksOf } from './rich-texts.ts';

const schema = getSchema([StarterKit]);

/** Each of them takes away the Yjs element of the line that has the cursor. */
export const blockCommands = {
  heading: setBlockType(schema.nodes.heading!, { level: 2 }),
  list: wrapInList(schema.nodes.bulletList!),
  join: joinBackward,
  delete: (state, dispatch) => {
    const { $from } = state.selection;
    dispatch?.(state.tr.delete($from.before(1), $from.after(1)));
    return true;
  },
} satisfies Record<string, Command>;

export const pressEnter: Command = splitBlock;

export function typing(words: string): Command {
  return (state, dispatch) => {
    dispatch?.(state.tr.insertText(words));
    return true;
  };
}

/** Gives the next letters a mark, or takes it away. */
export function toggling(name: string, length: number, attributes?: Attrs): Command {
  return (state, dispatch) => {
    const { from } = state.selection;
    const selected = state.apply(state.tr.setSelection(TextSelection.create(state.doc, from, from + length)));
    return toggleMark(schema.marks[name]!, attributes, { removeWhenPresent: false })(selected, dispatch);
  };
}

export function deleting(length: number): Command {
  return (state, dispatch) => {
    dispatch?.(state.tr.delete(state.selection.from, state.selection.from + length));
    return true;
  };
}

/** Also the empty ones. */
export function linesShownBy(doc: Doc): readonly string[] {
  return textBlocksOf(initProseMirrorDoc(blocksOf(doc), schema).doc).map(({ text }) => text);
}

/** Puts the cursor into a line, at its end at the latest, and runs the command. */
export function editInTiptap(doc: Doc, [line, column]: readonly [number, number], command: Command): void {
  const { doc: shown, meta } = initProseMirrorDoc(blocksOf(doc), schema);
  const page = shown.childCount > 0 ? shown : schema.topNodeType.createAndFill()!;
  const { start, text } = textBlocksOf(page)[line]!;
  const selection = TextSelection.create(page, start + Math.min(column, text.length));
  command(EditorState.create({ doc: page, selection }), ({ doc: edited }) =>
    doc.transact(() => updateYFragment(doc, blocksOf(doc), edited, meta)),
  );
}

function textBlocksOf(page: EditorState['doc']) {
  const blocks: { readonly start: number; readonly text: string }[] = [];
  page.descendants((node, position) => {
    if (node.isTextblock) blocks.push({ start: position + 1, text: node.textContent });
  });
  return blocks;
}
