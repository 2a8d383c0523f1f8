/** The first argument of the certificate signing process (certifier.ts). */
export const PROGRAM = 'make-certificates'
