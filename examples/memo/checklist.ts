/** Shows a line such as `- [x] milk` with a box. A checklist is plain text, so it merges and has a history like all other words. */

import {
  Decoration,
  EditorView,
  keymap,
  MatchDecorator,
  ViewPlugin,
  type ViewUpdate,
  WidgetType,
} from '@codemirror/view';
import { toggleLines } from '../shared/text/editor.tsx';

/** Two people who tick one box at the same time may leave `[xx]`. */
const item = /^- \[([ x]+)\] /i;
const emptyBox = '- [ ] ';

class Box extends WidgetType {
  readonly isDone: boolean;
  readonly label: string;

  constructor(isDone: boolean, label: string) {
    super();
    this.isDone = isDone;
    this.label = label;
  }

  override toDOM(view: EditorView): HTMLElement {
    const place = Object.assign(document.createElement('label'), { className: 'box' });
    place.append(Object.assign(document.createElement('input'), { type: 'checkbox', disabled: view.state.readOnly }));
    // A tick must not open the keyboard of a phone.
    place.onmousedown = (event) => event.preventDefault();
    place.onchange = () => tick(view, view.posAtDOM(place));
    this.updateDOM(place);
    return place;
  }

  override updateDOM(place: HTMLElement): boolean {
    Object.assign(place.firstChild!, { checked: this.isDone, ariaLabel: this.label || '…' });
    return true;
  }
}

function tick(view: EditorView, at = view.state.selection.main.head): boolean {
  const line = view.state.doc.lineAt(at);
  const marker = item.exec(line.text)?.[1];
  if (marker === undefined || view.state.readOnly) return false;
  const from = line.from + '- ['.length;
  view.dispatch({ changes: { from, to: from + marker.length, insert: marker.trim() ? ' ' : 'x' } });
  return true;
}

/** Enter begins the next item. In an empty item it ends the list. */
function continueList(view: EditorView): boolean {
  const { head } = view.state.selection.main;
  const { from, text } = view.state.doc.lineAt(head);
  const box = item.exec(text)?.[0];
  if (box === undefined || head === from || view.state.readOnly) return false;
  if (box === text) toggleChecklist(view);
  else view.dispatch(view.state.replaceSelection(`\n${emptyBox}`), { scrollIntoView: true });
  return true;
}

export function toggleChecklist(view: EditorView): void {
  toggleLines(view, emptyBox, item);
}

const decorator = new MatchDecorator({
  regexp: new RegExp(item, 'gi'),
  decoration: ({ 0: box, 1: marker = '', input }) =>
    Decoration.replace({ widget: new Box(marker.trim() !== '', input.slice(box.length)) }),
});

const boxes = ViewPlugin.define(
  (view) => ({
    decorations: decorator.createDeco(view),
    update(update: ViewUpdate) {
      this.decorations = decorator.updateDeco(update, this.decorations);
    },
  }),
  { decorations: ({ decorations }) => decorations },
);

export const checklist = [
  boxes,
  EditorView.atomicRanges.of((view) => view.plugin(boxes)?.decorations ?? Decoration.none),
  keymap.of([
    { key: 'Enter', run: continueList },
    { key: 'Mod-Enter', run: (view) => tick(view) },
  ]),
];
