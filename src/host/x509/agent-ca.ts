/** Issues the certificates of enrollment: the CA of a cluster's agents, and its servers' certificates. */
import { createPrivateKey, createPublicKey, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import type { WallMs } from '../../base/text/units.ts'
import { CA_BACKDATING_MS } from '../../model/cluster/enrollment.ts'
import { makeCertificate, newSerial, reissue } from './certificate.ts'
import { newKey, pemOfKey } from './keys.ts'
import type { CaKeyPair } from './types.ts'

const CA_LIFETIME_MS = 3_650 * 86_400_000

const signerOf = ({ certificate, privateKey }: CaKeyPair) => ({ certificate, key: createPrivateKey(privateKey) })

export async function makeAgentCa({ now }: { now: WallMs }): Promise<CaKeyPair> {
  const [serial, key] = [newSerial(), await newKey()]
  const certificate = await makeCertificate({
    subject: `Consul Agent CA ${serial}`,
    serial,
    notBefore: now - CA_BACKDATING_MS,
    notAfter: now + CA_LIFETIME_MS,
    publicKey: createPublicKey(key),
    signer: { key },
    use: 'authority',
  })
  return { certificate, privateKey: pemOfKey(key) }
}

/** Signs a new CA with its predecessor, for as long as that is valid. */
export function crossSignAgentCa({ successor, authority }: { successor: string; authority: CaKeyPair }) {
  return reissue(successor, {
    serial: newSerial(),
    notBefore: Date.parse(new X509Certificate(successor).validFrom),
    notAfter: Date.parse(new X509Certificate(authority.certificate).validTo),
    signer: signerOf(authority),
  })
}

export interface ServerCertificateOptions {
  authority: CaKeyPair
  /** DNS names and IP addresses. The first is also the subject. */
  names: readonly string[]
  notBefore: WallMs
  notAfter: WallMs
}

/** Generates a key, and signs a certificate for it. */
export async function makeServerCertificate(options: ServerCertificateOptions): Promise<CaKeyPair> {
  const { authority, names, notBefore, notAfter } = options
  const key = await newKey()
  const certificate = await makeCertificate({
    subject: names[0]!,
    serial: newSerial(),
    notBefore,
    notAfter,
    publicKey: createPublicKey(key),
    signer: signerOf(authority),
    use: 'agent',
    purposes: ['server', 'client'],
    names: names.map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value })),
  })
  return { certificate, privateKey: pemOfKey(key) }
}
