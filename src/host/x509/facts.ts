/** What is asked of whoever signs certificates, and what is told of them: the same by either way, mesh.ts and quick.ts. */
import type { Millis, WallMs } from '../../base/units.ts'

/** What a certificate says of itself. Ids are hexadecimal, a colon between bytes. */
export interface CertificateFacts {
  /** PEM. */
  certificate: string
  /** SHA-1 of the certificate. */
  id: string
  /** In decimal; up to 20 bytes. */
  serial: string
  /** Of the key that it is for, and of that which signed it. */
  keyId: string
  signerId: string
  notBefore: WallMs
  notAfter: WallMs
  keyType: string
  keyBits: number
}

/** A certificate's signer, in PEM. */
export interface Authority {
  certificate: string
  privateKey: string
}

export interface SigningWish {
  /** PEM. */
  request: string
  authority: Authority
  serial: number
  now: WallMs
  lifeMs: Millis
}

/** Clocks of a cluster differ: certificates hold from a little before they are made. */
export const DRIFT_MS: Millis = 60_000
