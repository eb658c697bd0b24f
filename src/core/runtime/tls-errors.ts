/** Turns OpenSSL's codes for a failed TLS connection into advice, for peer links, the replicator and CLI commands. */

const unknownAuthority: ReadonlySet<string> = new Set([
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'CERT_SIGNATURE_FAILURE',
]);

/** Undefined for an error that has another cause. */
export function explainTlsError(error: unknown): string | undefined {
  const { code = '', message, reason } = (error ?? {}) as NodeJS.ErrnoException & { readonly reason?: string };
  if (unknownAuthority.has(code)) {
    return `its certificate comes from an authority that is not trusted here (${message}): name the authority with --tls-ca FILE`;
  }
  switch (code) {
    case 'CERT_HAS_EXPIRED':
      return 'its certificate has expired: renew it there';
    case 'CERT_NOT_YET_VALID':
      return 'its certificate is not valid yet: compare the clocks';
    case 'ERR_TLS_CERT_ALTNAME_INVALID':
      return `its certificate is for other names (${reason ?? message}): use one of them in the URL, or make a certificate for this one`;
    case 'ERR_SSL_WRONG_VERSION_NUMBER':
    case 'ERR_SSL_PACKET_LENGTH_TOO_LONG':
      return 'it speaks HTTP, not HTTPS: begin its URL with http://, or give it a certificate';
    default:
      return undefined;
  }
}
