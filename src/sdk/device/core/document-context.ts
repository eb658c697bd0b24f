/** Gives an edit, a save or a merge on the device the conflict rule of its document, in place of that of the database. */

import { resolverOfDocument } from '../../../core/document/merge/document-resolver.ts';
import type { TextMergeFunctions } from '../../../core/document/text/text-merge-rule.ts';
import { type DeviceDocumentEntry, type DeviceWriteContext, deviceEntryLiveLeaves } from './document-entry.ts';

export interface TextRuleSource {
  /** Undefined: the code of the rule is not loaded, and the replica is now asked to load it. */
  readonly requestTextRule?: () => TextMergeFunctions | undefined;
}

/** @param written the body of an edit, which may be the first one with a shared text */
export function contextOfDocument(
  context: DeviceWriteContext & TextRuleSource,
  entry: DeviceDocumentEntry,
  written = '',
): DeviceWriteContext {
  const { lacksTextRule, requestTextRule } = context;
  if (typeof context.rule === 'object' || lacksTextRule) return context;
  if (!mergesAsSharedText(context, [...deviceEntryLiveLeaves(entry), { body: written }])) return context;
  const functions = requestTextRule?.();
  const rule = functions && { ...functions, isOfDocument: true };
  return { ...context, rule, lacksTextRule: !rule };
}

export function mergesAsSharedText(
  { isTimed }: DeviceWriteContext,
  revisions: readonly { readonly body: string }[],
): boolean {
  return resolverOfDocument(isTimed ? 'last-write-wins' : undefined, revisions) === 'text';
}
