/** A `TextDecoder` for releases of React Native that have none. It follows the UTF-8 decoder of the Encoding Standard. */

const replacement = 0xfffd;
/** A call takes only so many arguments. */
const unitsMax = 8_192;

export class Utf8Decoder {
  readonly #isFatal: boolean;
  readonly #keepsBom: boolean;
  #hasBegun = false;
  /** The bits of an unfinished character, the number of its missing bytes, and the range of the next one. */
  #rest = [0, 0, 0x80, 0xbf];

  constructor(encoding = 'utf-8', { fatal = false, ignoreBOM = false } = {}) {
    if (!/^utf-?8$/i.test(encoding)) throw new RangeError(`This React Native cannot decode ${encoding}.`);
    this.#isFatal = fatal;
    this.#keepsBom = ignoreBOM;
  }

  decode(bytes: Uint8Array = new Uint8Array(0), { stream = false } = {}): string {
    let [point, missing, low, high] = this.#rest as [number, number, number, number];
    const hadBegun = this.#hasBegun;
    // A fatal error leaves the decoder ready for another text.
    this.#rest = [0, 0, 0x80, 0xbf];
    this.#hasBegun = false;
    const units: number[] = [];
    let text = '';
    for (let at = 0; at < bytes.length; at++) {
      const byte = bytes[at]!;
      if (missing > 0) {
        if (byte < low || byte > high) {
          units.push(this.#invalid());
          missing = 0;
          // This byte may begin the next character.
          at--;
          continue;
        }
        point = (point << 6) | (byte & 0x3f);
        low = 0x80;
        high = 0xbf;
        if (--missing > 0) continue;
        if (point > 0xffff) units.push(0xd7c0 + (point >> 10), 0xdc00 + (point & 0x3ff));
        else units.push(point);
      } else if (byte < 0x80) units.push(byte);
      else if (byte < 0xc2 || byte > 0xf4) units.push(this.#invalid());
      else {
        missing = byte < 0xe0 ? 1 : byte < 0xf0 ? 2 : 3;
        point = byte & (0x3f >> missing);
        // These ranges leave out overlong forms, surrogates and everything above U+10FFFF.
        low = byte === 0xe0 ? 0xa0 : byte === 0xf0 ? 0x90 : 0x80;
        high = byte === 0xed ? 0x9f : byte === 0xf4 ? 0x8f : 0xbf;
      }
      if (units.length >= unitsMax) text += String.fromCharCode(...units.splice(0));
    }
    if (missing > 0 && !stream) units.push(this.#invalid());
    text += String.fromCharCode(...units);
    if (stream) {
      this.#rest = [point, missing, low, high];
      this.#hasBegun = hadBegun || text !== '';
    }
    return !hadBegun && !this.#keepsBom && text[0] === '\ufeff' ? text.slice(1) : text;
  }

  #invalid(): number {
    if (this.#isFatal) throw new TypeError('The bytes are not valid UTF-8.');
    return replacement;
  }
}
