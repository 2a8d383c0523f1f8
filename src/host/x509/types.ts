/** Inputs and results of certificate signing. */
import type { Millis, WallMs } from '../../base/text/units.ts'

/** Metadata read from a certificate. IDs are colon-separated hex. */
export interface CertificateInfo {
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
export interface CaKeyPair {
  certificate: string
  privateKey: string
}

/** Parameters of a root certificate, with the parts that already exist. */
export interface RootOptions {
  /** PEM; '' generates a key of `keyType` ("ec" or "rsa") and `keyBits`. */
  privateKey: string
  keyType: string
  keyBits: number
  /** PEM; '' generates a self-signed certificate for the key. */
  certificate: string
  /** The cluster ID, which is the first label of the trust domain. */
  clusterId: string
  serial: number
  lifeMs: Millis
  now: WallMs
}

export interface Root extends CertificateInfo {
  privateKey: string
}

export interface SignOptions {
  /** The CSR, as PEM. */
  request: string
  authority: CaKeyPair
  serial: number
  now: WallMs
  lifeMs: Millis
}

/** Certificates are backdated by this much to tolerate clock drift. */
export const DRIFT_MS: Millis = 60_000
