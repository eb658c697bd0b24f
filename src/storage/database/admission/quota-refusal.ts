/** Words the error `quota_exceeded` for the storage quota: what takes the room, and what the user can do about it. */

import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { DatabaseStorageUsage } from '../storage/storage-usage.ts';
import { deletionCountsDays } from './recent-deletions.ts';

export function quotaExceededError(bytesMax: number, usage: DatabaseStorageUsage, indexBytes: number): TercetError {
  const parts = [
    { name: 'documents', bytes: usage.documents, advice: 'Delete documents to make room.' },
    { name: 'attachments', bytes: usage.attachments, advice: 'Delete attachments to make room.' },
    {
      name: 'deleted documents',
      bytes: usage.deleted,
      advice: `The room of a deleted document comes back after ${deletionCountsDays} days. Until then, a larger quota helps.`,
    },
    {
      name: 'removed attachments',
      bytes: Math.max(usage.unnamed - bytesMax, 0),
      advice: 'The room of removed attachments comes back within two hours.',
    },
    { name: 'indexes', bytes: indexBytes, advice: 'Delete indexes or documents to make room.' },
    { name: 'local documents', bytes: usage.local, advice: 'Delete local documents to make room.' },
  ]
    .filter(({ bytes }) => bytes > 0)
    .sort((a, b) => b.bytes - a.bytes);
  const usedBytes = parts.reduce((sum, { bytes }) => sum + bytes, 0);
  const listed = parts.map(({ bytes, name }) => `${bytes} bytes of ${name}`).join(', ');
  const sentences = [
    `The database may have ${bytesMax} bytes, and has no room for this write.`,
    ...(usedBytes > 0 ? [`It has ${listed}.`] : []),
    usedBytes * 2 > bytesMax ? parts[0]!.advice : 'Write less at once.',
  ];
  return failure('quota_exceeded', sentences.join(' '));
}
