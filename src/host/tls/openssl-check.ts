/** Checks that OpenSSL accepts a certificate and its key; it rejects short keys and weak signatures. */

/** @param cert PEM, as is `key`. @returns OpenSSL's error message, or undefined if the pair is usable */
export function opensslKeyPairError(cert: string, key: string): string | undefined {
  try {
    // Loaded lazily, since most agents have no certificate.
    process.getBuiltinModule('node:tls').createSecureContext({ cert, key })
    return undefined
  } catch (error) {
    const { reason, message } = error as Error & { reason?: string }
    return reason ?? message
  }
}
