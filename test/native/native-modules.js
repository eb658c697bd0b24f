// Stands for the native half of React Native inside the engine. The engine has no network and no clock to wait on, so it prints
// what it needs, and phone.ts answers by calling `phone.receive`.
globalThis.phone = (() => {
  const tell = (message) =>
    print(
      `@${JSON.stringify(message).replace(/[^ -~]/g, (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`)}`,
    );
  const describe = (error) => `${error}\n${error?.stack}`;
  const fault = (error) => tell({ kind: 'fault', error: describe(error) });
  const attempt = (work) => {
    try {
      work();
    } catch (error) {
      fault(error);
    }
  };
  const microtasks = [];
  const isHermes = 'HermesInternal' in globalThis;
  const queueMicrotask = (work) => (isHermes ? microtasks.push(work) : Promise.resolve().then(() => attempt(work)));
  const timers = new Map();
  let lastTimer = 0;
  const blobs = new Map();
  const binaryOf = ({ blobId, offset, size }) => blobs.get(blobId).slice(offset, offset + size);

  const modules = {
    NativeMicrotasksCxx: { queueMicrotask },
    PlatformConstants: { getConstants: () => ({}) },
    AppState: { getConstants: () => ({ initialAppState: 'active' }), getCurrentAppState() {} },
    Networking: {
      sendRequest(method, url, id, headers, data, responseType, isIncremental, _timeout, withCredentials) {
        const body = { string: data.string, base64: data.blob ? btoa(binaryOf(data.blob)) : data.base64 };
        tell({ kind: 'request', id, method, url, headers, body, responseType, isIncremental, withCredentials });
      },
      abortRequest: (id) => tell({ kind: 'abort', id }),
    },
    BlobModule: {
      getConstants: () => ({}),
      addNetworkingHandler() {},
      createFromParts(parts, id) {
        const partOf = ({ data, type }) => (type === 'blob' ? binaryOf(data) : unescape(encodeURIComponent(data)));
        blobs.set(id, parts.map(partOf).join(''));
      },
    },
    FileReaderModule: { readAsDataURL: (blob) => Promise.resolve(`data:;base64,${btoa(binaryOf(blob))}`) },
  };

  Object.assign(globalThis, {
    RN$Bridgeless: true,
    nativeModuleProxy: modules,
    nativeLoggingHook: (text, level) => level > 1 && fault(text),
    performance: { now: Date.now },
    // The promises of this Hermes call it.
    setImmediate: queueMicrotask,
    setTimeout(work, ms) {
      timers.set(++lastTimer, work);
      tell({ kind: 'timer', id: lastTimer, ms: ms || 0 });
      return lastTimer;
    },
    clearTimeout: (id) => timers.delete(id) && tell({ kind: 'clear', id }),
  });
  if (isHermes)
    HermesInternal.enablePromiseRejectionTracker({ allRejections: true, onUnhandled: (_, error) => fault(error) });

  const handlers = {
    // biome-ignore lint/security/noGlobalEval: the engine cannot read a file.
    script: ({ code }) => globalThis.eval(code),
    event: ({ name, value }) => phone.emit(name, value),
    timer({ id }) {
      const work = timers.get(id);
      timers.delete(id);
      work?.();
    },
    step: ({ id, name, values }) =>
      Promise.resolve()
        .then(() => phone.steps[name](...values))
        .then(
          (value) => tell({ kind: 'result', id, value }),
          (error) => tell({ kind: 'result', id, error: describe(error) }),
        ),
  };

  return {
    receive(message) {
      attempt(() => handlers[message.kind](message));
      while (microtasks.length > 0) microtasks.splice(0).forEach(attempt);
    },
  };
})();
