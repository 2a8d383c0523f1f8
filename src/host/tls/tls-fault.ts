/** Whether OpenSSL will work with a certificate and its key: it refuses short keys and old signatures. */

/** @param cert and its key, both in PEM. @returns what is wrong, in OpenSSL's words */
export function pairFault(cert: string, key: string): string | undefined {
  try {
    // Loaded with the first certificate: most agents have none.
    process.getBuiltinModule('node:tls').createSecureContext({ cert, key })
    return undefined
  } catch (error) {
    const { reason, message } = error as Error & { reason?: string }
    return reason ?? message
  }
}
