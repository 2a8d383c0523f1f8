/**
 * How this cluster identifies itself to the peers that dial it: the name and the roots of its servers' certificates.
 */
import { trustDomainOf } from '../mesh/ids.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { rootsAndConfig } from '../store/mesh/connect-ca.ts'

export interface PeeringIdentity {
  trustDomain: string
  /** `server.DATACENTER.peering.TRUST_DOMAIN`, in lower case. Dialers send it as SNI. */
  serverName: string
  /** PEM, including the roots that were rotated out. */
  roots: string[]
  /** The key ID of the certificate that signs leaves now. */
  signingKeyId: string
}

/** @returns undefined until the mesh CA is initialized */
export function peeringIdentity(txn: ReadTxn, datacenter: string): PeeringIdentity | undefined {
  const { roots, config } = rootsAndConfig(txn)
  const active = roots.find(({ Active }) => Active)
  if (config === undefined || active === undefined) return undefined
  const trustDomain = trustDomainOf(config.ClusterID)
  return {
    trustDomain,
    serverName: `server.${datacenter}.peering.${trustDomain}`.toLowerCase(),
    roots: roots.map(({ RootCert }) => (RootCert.endsWith('\n') ? RootCert : `${RootCert}\n`)),
    signingKeyId: active.SigningKeyID,
  }
}
