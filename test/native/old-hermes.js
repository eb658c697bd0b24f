// What the phones' Hermes has, and the last Hermes that npm has as a program (0.12) lacks. That one has no classes either.
(() => {
  const add = (target, name, value) => {
    if (!(name in target)) Object.defineProperty(target, name, { value, configurable: true, writable: true });
  };
  const binaryOf = (text) => unescape(encodeURIComponent(text.toWellFormed()));
  const digits = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/';

  add(Symbol, 'asyncIterator', Symbol.for('Symbol.asyncIterator'));
  for (const { prototype } of [Array, String, Uint8Array])
    add(prototype, 'at', function (at) {
      return this[at < 0 ? this.length + at : at];
    });
  add(Array.prototype, 'toReversed', function () {
    return this.slice().reverse();
  });
  add(Array.prototype, 'toSpliced', function (...change) {
    const copy = this.slice();
    copy.splice(...change);
    return copy;
  });
  add(Array.prototype, 'with', function (at, value) {
    return this.toSpliced(at, 1, value);
  });
  add(String.prototype, 'toWellFormed', function () {
    return this.replace(/[\ud800-\udbff][\udc00-\udfff]|([\ud800-\udfff])/g, (pair, half) => (half ? '\ufffd' : pair));
  });
  add(Promise, 'allSettled', (all) =>
    Promise.all(
      Array.from(all, (each) =>
        Promise.resolve(each).then(
          (value) => ({ status: 'fulfilled', value }),
          (reason) => ({ status: 'rejected', reason }),
        ),
      ),
    ),
  );
  // Babel spells out the Unicode properties of a literal, but not those of a text. The app's words are in Latin letters.
  const ranges = { ASCII: '\\0-\\x7f', L: 'A-Za-z\\xc0-\\u024f', N: '0-9' };
  const spelledOut = (source) => source.replace(/\\p\{([^}]+)\}/g, (_, name) => ranges[name] || '');
  if ('HermesInternal' in globalThis)
    globalThis.RegExp = new Proxy(RegExp, {
      construct: (Plain, [source, flags]) => new Plain(typeof source === 'string' ? spelledOut(source) : source, flags),
    });
  add(globalThis, 'Intl', {
    Collator: function () {
      this.compare = (one, other) => one.localeCompare(other);
    },
  });
  add(globalThis, 'TextEncoder', function () {
    this.encode = (text) => Uint8Array.from(binaryOf(text), (letter) => letter.charCodeAt(0));
    this.encodeInto = (text, target) => {
      const bytes = this.encode(text);
      target.set(bytes);
      return { read: text.length, written: bytes.length };
    };
  });
  add(globalThis, 'btoa', (binary) =>
    binary.replace(/[\s\S]{1,3}/g, (three) => {
      const bits = (three.charCodeAt(0) << 16) | (three.charCodeAt(1) << 8) | three.charCodeAt(2);
      return [18, 12, 6, 0].map((shift, at) => (at > three.length ? '=' : digits[(bits >> shift) & 63])).join('');
    }),
  );
  add(globalThis, 'atob', (text) =>
    text.replace(/=+$/, '').replace(/.{1,4}/g, (four) => {
      const bits = [0, 1, 2, 3].reduce((sum, at) => (sum << 6) | digits.indexOf(four[at] || 'A'), 0);
      return String.fromCharCode(bits >> 16, (bits >> 8) & 255, bits & 255).slice(0, four.length - 1);
    }),
  );
})();
