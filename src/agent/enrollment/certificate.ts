/** The certificate of an enrolled server: its names, when it must be replaced, and how the server signs a new one. */
import { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import type { Millis, WallMs } from '../../base/text/units.ts'
import { serverSni } from '../../core/mesh/server-names.ts'
import type { ServerCertificateOptions } from '../../host/x509/agent-ca.ts'
import { certificatesIn } from '../../host/x509/der.ts'
import { makeTrustStore } from '../../host/x509/trust-store.ts'
import type { CaKeyPair } from '../../host/x509/types.ts'
import { isValidFor } from '../config/blocks/certificates.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { NodeState } from './folder.ts'

const BACKDATING_MS_MAX: Millis = 3_600_000

export interface CertificateSpec {
  names: readonly string[]
  ttlMs: Millis
}

type Authority = Pick<NodeState, 'Trust' | 'CAKeys'>
type NamingConfig = Pick<RuntimeConfig, 'datacenter' | 'dns' | 'nodeName' | 'advertiseAddr'>

export const expiryOf = (pem: string): WallMs => Date.parse(new X509Certificate(pem).validTo)

/** The second name is the one by which mesh gateways route to a server. */
export function serverNames({ datacenter, dns, nodeName, advertiseAddr }: NamingConfig, more: readonly string[]) {
  const server = serverSni(datacenter, dns.domain)
  return [...new Set([server, `${nodeName}.${server}`, 'localhost', '127.0.0.1', advertiseAddr, ...more])]
}

/** @returns why the certificate must be replaced, if it must */
export function renewalReason(pem: string, { Trust }: Authority, spec: CertificateSpec, now: WallMs) {
  const certificate = new X509Certificate(pem)
  const leftMs = expiryOf(pem) - now
  if (leftMs <= 0) return 'it has expired'
  if (leftMs <= spec.ttlMs / 2) return 'half of its lifetime has passed'
  if (now < Date.parse(certificate.validFrom)) return 'the clock has been set back'
  if (leftMs > spec.ttlMs * 1.1) return 'it lasts longer than certificate_ttl'
  if (!certificate.verify(new X509Certificate(Trust.Roots[0]!).publicKey)) return 'the CA has changed'
  const hasName = (name: string) =>
    isIP(name) === 0 ? isValidFor(pem, name.replace(/^\*/, 'any')) : certificate.checkIP(name) !== undefined
  return spec.names.every(hasName) ? undefined : 'a name or address has changed'
}

/**
 * @returns a new key, and its certificate followed by the chain
 * @throws CertificateError if other agents would reject it, as they do once the CA has expired
 */
export async function issueCertificate(
  sign: (options: ServerCertificateOptions) => Promise<CaKeyPair>,
  { Trust, CAKeys }: Authority,
  { names, ttlMs }: CertificateSpec,
  now: WallMs,
): Promise<CaKeyPair> {
  const { certificate, privateKey } = await sign({
    authority: { certificate: Trust.Roots[0]!, privateKey: CAKeys[0]! },
    names,
    notBefore: now - Math.min(ttlMs / 10, BACKDATING_MS_MAX),
    notAfter: now + ttlMs,
  })
  makeTrustStore(Trust.Roots).verify(certificatesIn(certificate), { usage: 'server', name: names[0], now })
  return { certificate: certificate + Trust.Chain.filter((each) => expiryOf(each) > now).join(''), privateKey }
}
