/**
 * The entry `tercet/react`: hooks for queries, drafts, attachments, the sync and presence. They run in React 16.8 and later, and in
 * `preact/compat`. Each family has a file, so that a bundler drops those that a page does not use.
 */

// biome-ignore lint/performance/noBarrelFile: this is an entry of the package, which must name what callers need.
export { type LiveAttachment, useAttachment } from './use-attachment.ts';
export { type LiveDocument, useDocument } from './use-document.ts';
export { type LiveDraft, useDraft } from './use-draft.ts';
export { type Live, type LiveShared, useLive, useShared } from './use-live.ts';
export { type Peer, usePresence } from './use-presence.ts';
export { type LiveText, useSharedText } from './use-shared-text.ts';
export { useSync, useUser } from './use-status.ts';
