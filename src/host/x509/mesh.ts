/** Issues service mesh certificates like Consul's built-in CA provider. Source: agent/connect/ca/provider_consul.go. */
import { createPrivateKey, createPublicKey, type KeyObject, X509Certificate as Parsed } from 'node:crypto'
import type { Millis, WallMs } from '../../base/text/units.ts'
import { makeCertificate, reissue, type Signer } from './certificate.ts'
import { makeCsr, readCsr } from './csr.ts'
import { factsOf } from './fields.ts'
import { newKey, pemOfKey } from './keys.ts'
import type { AlternativeName } from './names.ts'
import { rootNames } from './root-names.ts'
import {
  type CaKeyPair,
  type CertificateInfo,
  DRIFT_MS,
  type Root,
  type RootOptions,
  type SignOptions,
} from './types.ts'

export { crossSignAgentCa, makeAgentCa, makeServerCertificate } from './agent-ca.ts'
export type { CertificateInfo, Root, RootOptions } from './types.ts'
export { factsOf }

/** Lifetime of a cross-signed certificate; longer than that of the leaf certificates signed by the old root. */
const CROSS_SIGNED_MS: Millis = 7 * 86_400_000

export async function makeRoot(options: RootOptions): Promise<Root> {
  const key =
    options.privateKey === '' ? await newKey(options.keyType, options.keyBits) : parsePrivateKey(options.privateKey)
  if (options.certificate !== '') checkRootMatchesKey(options.certificate, key)
  const certificate = options.certificate || (await selfSigned(key, options))
  return { ...factsOf(certificate), privateKey: options.privateKey || pemOfKey(key) }
}

function parsePrivateKey(pem: string): KeyObject {
  try {
    return createPrivateKey(pem)
  } catch (error) {
    throw new Error('failed to parse the private key as PEM', { cause: error })
  }
}

/** @throws if the certificate is malformed or does not match the key */
function checkRootMatchesKey(pem: string, key: KeyObject): void {
  let root: Parsed
  try {
    root = new Parsed(pem)
  } catch (error) {
    throw new Error('failed to parse the root certificate as PEM', { cause: error })
  }
  if (!root.checkPrivateKey(key)) throw new Error('the private key does not match the root certificate')
}

function selfSigned(key: KeyObject, { clusterId, serial, lifeMs, now }: RootOptions): Promise<string> {
  const { commonName, uri } = rootNames(clusterId)
  return makeCertificate({
    subject: commonName,
    serial: BigInt(serial),
    notBefore: now,
    notAfter: now + lifeMs,
    publicKey: createPublicKey(key),
    signer: { key },
    use: 'authority',
    names: [{ type: 'url', value: uri }],
  })
}

/** Returns the SANs of a CSR, so that they can be authorized before signing. */
export async function readNames({ request }: { request: string }): Promise<AlternativeName[]> {
  return [...readCsr(request).names]
}

/** Signs a service or agent certificate. @param names replace the SANs of the CSR */
export async function signLeaf(options: SignOptions & { names: AlternativeName[] }): Promise<CertificateInfo> {
  const { publicKey } = readCsr(options.request)
  const notBefore = options.now - DRIFT_MS
  return factsOf(
    await makeCertificate({
      serial: BigInt(options.serial),
      notBefore,
      notAfter: notBefore + options.lifeMs,
      publicKey,
      signer: signerOf(options.authority),
      use: 'service',
      purposes: ['client', 'server'],
      names: options.names,
    }),
  )
}

/** Signs the intermediate CA of a secondary datacenter, which can sign only leaf certificates. */
export async function signAuthority(options: SignOptions): Promise<string> {
  const { subject, publicKey, names } = readCsr(options.request)
  const notBefore = options.now - DRIFT_MS
  return makeCertificate({
    subject,
    serial: BigInt(options.serial),
    notBefore,
    notAfter: notBefore + options.lifeMs,
    publicKey,
    signer: signerOf(options.authority),
    use: 'last-authority',
    names,
  })
}

/**
 * Cross-signs a new root with the old one, so that peers that trust only the old root accept the new one's
 * certificates.
 */
export async function crossSign(options: {
  certificate: string
  authority: CaKeyPair
  serial: number
  now: WallMs
}): Promise<string> {
  const notBefore = options.now - DRIFT_MS
  return reissue(options.certificate, {
    serial: BigInt(options.serial),
    notBefore,
    notAfter: notBefore + CROSS_SIGNED_MS,
    signer: signerOf(options.authority),
  })
}

/** Generates a private key and a CSR for it. */
export async function request(options: {
  names: AlternativeName[]
  authority: boolean
  commonName?: string
  keyType: string
  keyBits: number
}): Promise<{ request: string; privateKey: string }> {
  const key = await newKey(options.keyType, options.keyBits)
  return { request: await makeCsr({ ...options, key }), privateKey: pemOfKey(key) }
}

/** Cached, since one CA signs many certificates. */
let last: { pem: string; signer: Signer } | undefined

function signerOf({ certificate, privateKey }: CaKeyPair): Signer {
  const pem = certificate + privateKey
  if (last?.pem !== pem) last = { pem, signer: { certificate, key: createPrivateKey(privateKey) } }
  return last.signer
}
