/** The interface by which the HTTP server gets the node's TLS certificate and the authorities that it trusts. */

import type { ServerCertificate, TlsConnectOptionsSource } from '../../core/runtime/tls-certificates.ts';

export interface TlsServices {
  /** Undefined when this node speaks HTTP. */
  readonly serverCertificate: ServerCertificate | undefined;
  /** Whether the port accepts plain HTTP too. */
  readonly isOptional: boolean;
  /** Options for requests to other nodes, with the authorities that this node trusts. */
  readonly tlsOptions: TlsConnectOptionsSource;
  onRenewed(listener: (serverCertificate: ServerCertificate) => void): void;
}
