/** An image is the attachment of a document of its own, and a text shows it by `![words](image~ID)`. */

import { useLayoutEffect, useState } from 'preact/hooks';
import type { Doc } from 'tercet/device';
import { useAttachment } from 'tercet/react';
import { newId } from '../shared/person.ts';
import { wiki } from './pages.ts';
import { words } from './words.ts';

const prefix = 'image~';
const sidePixelsMax = 1_600;
const unchangedBytesMax = 1_000_000;
/** An SVG could run scripts as this app when a person opens it in a tab. */
const plainTypes = /^image\/(png|jpeg|gif|webp|avif)$/;

/** @returns the Markdown that shows the image */
export async function storeImage(file: File): Promise<string> {
  const { database } = wiki.value;
  const image = await shrunk(file);
  const written = await database.put({ _id: prefix + newId(), name: file.name });
  await database.attach(written, 'image', image);
  return `![${file.name.replace(/\.\w+$|[[\]\\`]/g, '')}](${written.id})`;
}

/** Every device keeps every image, and a camera's photo has many more pixels than a page shows. */
async function shrunk(file: File): Promise<Blob> {
  const bitmap = await createImageBitmap(file).catch((cause) => {
    throw new Error(words().noImage(file.name), { cause });
  });
  if (file.size <= unchangedBytesMax && plainTypes.test(file.type)) return file;
  const scale = Math.min(1, sidePixelsMax / Math.max(bitmap.width, bitmap.height));
  const canvas = new OffscreenCanvas(Math.ceil(bitmap.width * scale), Math.ceil(bitmap.height * scale));
  canvas.getContext('2d')!.drawImage(bitmap, 0, 0, canvas.width, canvas.height);
  return canvas.convertToBlob({
    type: file.type === 'image/png' ? 'image/webp' : 'image/jpeg',
    quality: 0.85,
  });
}

/** A page is drawn as HTML. So each of its images gets its URL from one of the `loaders`, which draw nothing. */
export function useImages(text: string) {
  const [urls, setUrls] = useState<Record<string, string | undefined>>({});
  const loaders = wiki.value.documents.value
    .filter(({ _id }) => _id.startsWith(prefix) && text.includes(_id))
    .map((each) => (
      <Loader key={each._id} image={each} onUrl={(url) => setUrls((all) => ({ ...all, [each._id]: url }))} />
    ));
  return { loaders, imageUrl: (source: string) => (source.startsWith(prefix) ? (urls[source] ?? '') : source) };
}

function Loader({ image, onUrl }: { image: Doc<object>; onUrl: (url: string | undefined) => void }) {
  const { url } = useAttachment(wiki.value.database, image, 'image');
  useLayoutEffect(() => onUrl(url), [url]);
  return null;
}
