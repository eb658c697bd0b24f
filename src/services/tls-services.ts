/** The certificates of a node, as the HTTP server and requests to other nodes use them. */

import type { ConnectOptionsSource, ShownCertificate } from '../runtime/certificates.ts';

export interface TlsServices {
  /** Undefined when this node speaks HTTP. */
  readonly shown: ShownCertificate | undefined;
  /** Whether the port accepts plain HTTP too. */
  readonly isOptional: boolean;
  /** Options for requests to other nodes, with the authorities that this node trusts. */
  readonly trust: ConnectOptionsSource;
  onRenewed(listener: (shown: ShownCertificate) => void): void;
}
