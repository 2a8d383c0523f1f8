/** The first argument of the certificate signing process (signer.ts). */
export const PROGRAM = 'make-certificates'
