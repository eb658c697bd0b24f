/**
 * Passes the code of the conflict rule `text` from `tercet/text` to the replicas of a page. So a page that can open a text can also
 * merge it, without the download of a further chunk.
 */

import type { TextMergeFunctions } from '../../../core/document/text/text-merge-rule.ts';

export const providedTextRule: { functions?: TextMergeFunctions } = {};
