/** Puts an arrow that opens a web address behind the address. A tap on the address itself places the cursor. */

import { Decoration, MatchDecorator, ViewPlugin, type ViewUpdate, WidgetType } from '@codemirror/view';
import { inNewTab, webLink } from '../shared/web-links.ts';

class Arrow extends WidgetType {
  readonly href: string;

  constructor(href: string) {
    super();
    this.href = href;
  }

  override toDOM(): HTMLElement {
    const { href } = this;
    return Object.assign(document.createElement('a'), {
      ...inNewTab,
      href,
      ariaLabel: href,
      className: 'arrow',
    });
  }
}

const decorator = new MatchDecorator({
  regexp: new RegExp(webLink),
  decorate(add, from, to, [href]) {
    add(from, to, Decoration.mark({ class: 'address' }));
    add(to, to, Decoration.widget({ widget: new Arrow(href), side: 1 }));
  },
});

export const links = ViewPlugin.define(
  (view) => ({
    decorations: decorator.createDeco(view),
    update(update: ViewUpdate) {
      this.decorations = decorator.updateDeco(update, this.decorations);
    },
  }),
  { decorations: ({ decorations }) => decorations },
);
