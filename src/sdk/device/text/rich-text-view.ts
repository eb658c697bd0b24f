/**
 * Computes what the Yjs document of a `SharedText` shows of its stored text, where that involves a rich text. The document may have
 * more than the draft: the edits that a provider has brought, and the conversion of a plain text, which waits for the person's first edit.
 */

import type { Doc } from 'yjs';
import { isRichText } from '../../../core/document/text/rich-text.ts';
import {
  convertToRichText,
  deletePlainText,
  richTextConversionsOf,
  takeBackRichTextConversion,
} from '../../../core/document/text/rich-text-conversion.ts';
import { joinYjsDocsInto } from '../../../core/document/text/rich-text-join.ts';
import { cloneYjsDoc, plainTextOfYjsDoc, yjsDocHasAllEditsOf } from '../../../core/document/text/shared-text.ts';
import { portableDigest128 } from '../../client/ids/sha256.ts';

export class RichTextView {
  /** The fragment into which a plain text is converted. Undefined leaves it plain. */
  fragment: string | undefined;
  #unstored: { readonly author: number; readonly text: string } | undefined;
  /** The authors of the unstored conversions that the open document has taken back. */
  readonly #takenBack = new Set<number>();

  get hasUnstoredConversion(): boolean {
    return this.#unstored !== undefined;
  }

  onStored(): void {
    this.#unstored = undefined;
    this.#takenBack.clear();
  }

  /** Whether somebody has stored a conversion whose blocks the open document has deleted for good. */
  isOutdatedBy(stored: Doc): boolean {
    return richTextConversionsOf(stored).some((author) => this.#takenBack.has(author));
  }

  /** A document with all edits that the open one has to take. @param stored may be changed */
  editsFor(open: Doc, stored: Doc): Doc {
    const { fragment } = this;
    const text = fragment === undefined || isRichText(stored) ? '' : plainTextOfYjsDoc(stored);
    const storedConversions = richTextConversionsOf(stored);
    const unstoredIn = (doc: Doc) => richTextConversionsOf(doc).filter((one) => !storedConversions.includes(one));
    const own = this.#unstored && unstoredIn(open).includes(this.#unstored.author) ? this.#unstored : undefined;
    this.#unstored = own?.text === text ? own : undefined;
    if (text === '' && yjsDocHasAllEditsOf(stored, open)) return stored;
    const shown = cloneYjsDoc(open);
    if (own !== undefined && own.text !== text) {
      takeBackRichTextConversion(shown, own.author);
      this.#takenBack.add(own.author);
    }
    if (text !== '') deletePlainText(stored);
    joinYjsDocsInto(shown, [stored], portableDigest128);
    // A provider may have brought somebody else's conversion before the draft has it.
    if (text !== '' && unstoredIn(shown).length === 0)
      this.#unstored = { text, author: convertToRichText(shown, text, fragment!, portableDigest128) };
    return shown;
  }
}
