/** Rich texts as Tiptap keeps them in Yjs. */

import { type Doc, XmlElement, type XmlFragment, XmlText } from 'yjs';

export function blocksOf(doc: Doc): XmlFragment {
  return doc.getXmlFragment('default');
}

export function element(name: string, ...children: readonly (XmlElement | XmlText | string)[]): XmlElement {
  const made = new XmlElement(name);
  made.insert(
    0,
    children.map((child) => (typeof child === 'string' ? new XmlText(child) : child)),
  );
  return made;
}

export function paragraph(words: string): XmlElement {
  return element('paragraph', words);
}

/** The text of a block that has no further blocks. */
export function textOfBlock(doc: Doc, index: number): XmlText {
  return (blocksOf(doc).get(index) as XmlElement).firstChild as XmlText;
}
