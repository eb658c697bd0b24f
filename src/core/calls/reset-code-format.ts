/** Reads a code for a new password, which is `<name in hex>.<128 random bits in hex>`, for nodes and clients. */

/** Undefined: the text is no such code. */
export function userNameOfResetCode(code: string): string | undefined {
  const [, hex] = /^((?:[\da-f]{2})+)\.[\da-f]{32}$/.exec(code) ?? [];
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
  return hex && decoder.decode(Uint8Array.from(hex.match(/../g)!, (byte) => Number.parseInt(byte, 16)));
}
