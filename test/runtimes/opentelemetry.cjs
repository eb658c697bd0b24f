/** Instruments `node:http` as a team does that wants traces, and prints a line for each span of a server. */

const { HttpInstrumentation } = require('@opentelemetry/instrumentation-http');
const { NodeTracerProvider } = require('@opentelemetry/sdk-trace-node');

const serverKind = 1;
const printer = {
  onStart() {},
  onEnd({ attributes, kind }) {
    if (kind === serverKind) process.stderr.write(`span ${JSON.stringify(attributes)}\n`);
  },
  forceFlush: async () => {},
  shutdown: async () => {},
};

const provider = new NodeTracerProvider({ spanProcessors: [printer] });
provider.register();
const headers = { requestHeaders: ['content-type'], responseHeaders: ['content-type'] };
new HttpInstrumentation({ headersToSpanAttributes: { server: headers } }).setTracerProvider(provider);
