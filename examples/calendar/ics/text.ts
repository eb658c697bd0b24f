/** The bytes of an .ics file as text, and the reasons why the report names a file or one of its events. */

type OfFile = 'large' | 'zip' | 'encoding' | 'other' | 'cut';
type OfSkipped = 'zone' | 'rule' | 'method' | 'damaged' | 'edited' | 'older';
type OfTaken = 'line' | 'reminder' | 'hour' | 'day' | 'end' | 'cancelled';
export type Cause = OfFile | OfSkipped | OfTaken;

/** Names the event in the report, and lets the reading go on. */
export type Doubt = (cause: Cause, value?: string) => void;

/** The message is the value at fault, if there is one. */
export class Unreadable extends Error {
  override readonly cause: Cause;

  constructor(cause: Cause, value = '') {
    super(value);
    this.cause = cause;
  }
}

const fileBytesMax = 50_000_000;
const [tab, lineFeed, carriageReturn, space] = [9, 10, 13, 32];

/** Gives one line for each property. @throws Unreadable */
export async function textOf(file: Blob): Promise<string> {
  if (file.size > fileBytesMax) throw new Unreadable('large');
  const text = decode(new Uint8Array(await file.arrayBuffer()))
    .replace(/\r+\n?/g, '\n')
    .replace(/\n[ \t]/g, '')
    .replace(/[^\n]+/g, (line) => line.trim())
    .replace(/^(?:BEGIN|END):.*/gim, (line) => line.toUpperCase());
  if (!text.includes('BEGIN:VCALENDAR')) throw new Unreadable('other');
  if (text.lastIndexOf('\nEND:VCALENDAR') < text.lastIndexOf('\nBEGIN:')) throw new Unreadable('cut');
  return text;
}

function decode(bytes: Uint8Array): string {
  const signature = String.fromCharCode(...bytes.subarray(0, 2));
  if (signature === 'PK') throw new Unreadable('zip');
  if (signature === '\xff\xfe') return new TextDecoder('utf-16le').decode(bytes);
  if (signature === '\xfe\xff') return new TextDecoder('utf-16be').decode(bytes);
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(unfolded(bytes));
  } catch {
    throw new Unreadable('encoding');
  }
}

/** Some programs break a long line between the bytes of one character. */
function unfolded(bytes: Uint8Array): Uint8Array {
  let length = 0;
  let previous = 0;
  for (const byte of bytes) {
    if (previous === lineFeed && (byte === space || byte === tab)) {
      length -= bytes[length - 2] === carriageReturn ? 2 : 1;
    } else bytes[length++] = byte;
    previous = byte;
  }
  return bytes.subarray(0, length);
}

/** The components with this name. They are parsed one by one, so a damaged event costs no other. */
export function blocksOf(text: string, name: string): readonly string[] {
  const [, ...rests] = text.split(`\nBEGIN:${name}\n`);
  return rests.map((rest) => `BEGIN:${name}\n${rest.split(`\nEND:${name}`, 1)[0]}\nEND:${name}`);
}
