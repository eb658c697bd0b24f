/** Lets the client and the device work in Vue, which wraps each object in a `ref` or `reactive` in a proxy. */

/**
 * For each object of a class that an app gets, because a proxy cannot reach private members. Vue leaves an object with a tag alone,
 * as it does with the objects of the platform. The tag is no member of the class, so the public types lack it.
 */
export function excludeFromProxies(handle: object): void {
  Object.defineProperty(handle, Symbol.toStringTag, { value: handle.constructor.name });
}

/** The object that the app has read, for the calls that know a document by its identity. */
export function unwrapProxy<Document extends object>(document: Document): Document {
  const { __v_raw: target } = document as { __v_raw?: Document };
  return target ? unwrapProxy(target) : document;
}
