/** Instruments `node:http` as a team does that wants traces, and prints a line for each span of a server. */

const { context } = require('@opentelemetry/api');
const { AsyncLocalStorageContextManager } = require('@opentelemetry/context-async-hooks');
const { HttpInstrumentation } = require('@opentelemetry/instrumentation-http');
const { TracerProvider } = require('@opentelemetry/sdk-trace');

const serverKind = 1;
const printer = {
  onStart() {},
  onEnd({ attributes, kind }) {
    if (kind === serverKind) process.stderr.write(`span ${JSON.stringify(attributes)}\n`);
  },
  forceFlush: async () => {},
  shutdown: async () => {},
};

const provider = new TracerProvider({ spanProcessors: [printer] });
context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
const headers = { requestHeaders: ['content-type'], responseHeaders: ['content-type'] };
new HttpInstrumentation({ headersToSpanAttributes: { server: headers } }).setTracerProvider(provider);
