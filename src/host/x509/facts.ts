/** Inputs and results of certificate signing, shared by mesh.ts and quick.ts. */
import type { Millis, WallMs } from '../../base/units.ts'

/** Metadata read from a certificate. IDs are colon-separated hex. */
export interface CertificateFacts {
  /** PEM. */
  certificate: string
  /** SHA-1 fingerprint. */
  id: string
  /** In decimal; up to 20 bytes. */
  serial: string
  /** The subject key ID; `signerId` is the authority key ID. */
  keyId: string
  signerId: string
  notBefore: WallMs
  notAfter: WallMs
  keyType: string
  keyBits: number
}

/** A CA's certificate and private key, as PEM. */
export interface Authority {
  certificate: string
  privateKey: string
}

export interface SigningWish {
  /** The CSR, as PEM. */
  request: string
  authority: Authority
  serial: number
  now: WallMs
  lifeMs: Millis
}

/** Certificates are backdated by this much to tolerate clock drift. */
export const DRIFT_MS: Millis = 60_000
