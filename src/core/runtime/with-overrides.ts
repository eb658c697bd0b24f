/** Gives an object other methods or properties without changing it, for the embedded API and for audited writes. */

export function withOverrides<Engine extends object, Own extends Partial<Engine>>(
  engine: Engine,
  overrides: Own,
): Own & Engine {
  return new Proxy(engine, {
    get(_, key) {
      const member: unknown = Reflect.get(Object.hasOwn(overrides, key) ? overrides : engine, key);
      // Methods reach private fields, which a proxy does not have.
      return typeof member === 'function' ? member.bind(engine) : member;
    },
  }) as Own & Engine;
}
