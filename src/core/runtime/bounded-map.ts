/** A map that evicts the key that was set longest ago, for the caches of logins and tokens in src/server/access. */

export class BoundedMap<Key, Value> extends Map<Key, Value> {
  readonly #sizeMax: number;

  constructor(sizeMax: number) {
    super();
    this.#sizeMax = sizeMax;
  }

  override set(key: Key, value: Value): this {
    this.delete(key);
    if (this.size >= this.#sizeMax) this.delete(this.keys().next().value!);
    return super.set(key, value);
  }
}
