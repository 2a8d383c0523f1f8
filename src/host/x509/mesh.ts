/** Certificates of the service mesh, as Consul's own provider makes them. Source: agent/connect/ca/provider_consul.go. */
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  X509Certificate as Parsed,
  randomInt,
} from 'node:crypto'
import type { Millis, WallMs } from '../../base/units.ts'
import { type AlternativeName, makeCertificate, reissue, type Signer } from './certificate.ts'
import { type Authority, type CertificateFacts, DRIFT_MS, type SigningWish } from './facts.ts'
import { bitsOf, newKey, pemOfKey } from './keys.ts'
import { AuthorityKeyIdentifierExtension, SubjectKeyIdentifierExtension, X509Certificate } from './library.ts'
import { makeRequest, readRequest } from './request.ts'

export type { CertificateFacts } from './facts.ts'

/** What the root certificate is to be, and what of it there is already. */
export interface RootWish {
  /** PEM; '' has one made, of this type ("ec", "rsa") and so many bits. */
  privateKey: string
  keyType: string
  keyBits: number
  /** PEM; '' has one made for the key. */
  certificate: string
  /** The cluster's id, which its trust domain begins with. */
  clusterId: string
  serial: number
  lifeMs: Millis
  now: WallMs
}

export interface Root extends CertificateFacts {
  privateKey: string
}

/** Longer than certificates live that a former root signed. */
const CROSS_SIGNED_MS: Millis = 7 * 86_400_000

export async function makeRoot(wish: RootWish): Promise<Root> {
  const key = wish.privateKey === '' ? await newKey(wish.keyType, wish.keyBits) : givenKey(wish.privateKey)
  if (wish.certificate !== '') checkGiven(wish.certificate, key)
  const certificate = wish.certificate || (await selfSigned(key, wish))
  return { ...factsOf(certificate), privateKey: wish.privateKey || pemOfKey(key) }
}

function givenKey(pem: string): KeyObject {
  try {
    return createPrivateKey(pem)
  } catch (error) {
    throw new Error('the private key is none in PEM', { cause: error })
  }
}

/** @throws for a certificate by which nobody would believe what the key signs */
function checkGiven(pem: string, key: KeyObject): void {
  let given: Parsed
  try {
    given = new Parsed(pem)
  } catch (error) {
    throw new Error('the root certificate is none in PEM', { cause: error })
  }
  if (!given.checkPrivateKey(key)) throw new Error('the private key is not that of the root certificate')
}

function selfSigned(key: KeyObject, { clusterId, serial, lifeMs, now }: RootWish): Promise<string> {
  return makeCertificate({
    subject: commonName(clusterId),
    serial: BigInt(serial),
    notBefore: now,
    notAfter: now + lifeMs,
    publicKey: createPublicKey(key),
    signer: { key },
    use: 'authority',
    names: [{ type: 'url', value: `spiffe://${clusterId.toLowerCase()}.consul` }],
  })
}

/** Some programs keep certificates by their names, so each has one of its own. */
function commonName(clusterId: string): string {
  const own = Array.from({ length: 8 }, () => randomInt(36).toString(36)).join('')
  return `pri-${own}.consul.ca.${clusterId.slice(0, 8)}.consul`
}

export function factsOf(pem: string): CertificateFacts {
  const parsed = new Parsed(pem)
  const certificate = new X509Certificate(pem)
  return {
    certificate: pem.endsWith('\n') ? pem : `${pem}\n`,
    id: withColons(createHash('sha1').update(parsed.raw).digest('hex')),
    serial: String(BigInt(`0x${certificate.serialNumber}`)),
    keyId: withColons(certificate.getExtension(SubjectKeyIdentifierExtension)?.keyId ?? ''),
    signerId: withColons(certificate.getExtension(AuthorityKeyIdentifierExtension)?.keyId ?? ''),
    notBefore: Date.parse(parsed.validFrom),
    notAfter: Date.parse(parsed.validTo),
    keyType: parsed.publicKey.asymmetricKeyType === 'ec' ? 'ec' : 'rsa',
    keyBits: bitsOf(parsed.publicKey),
  }
}

/** Who asks, before anything is signed. */
export async function readNames({ request }: { request: string }): Promise<AlternativeName[]> {
  return (await readRequest(request)).names
}

/** For a service or an agent. @param names in place of the request's */
export async function signLeaf(wish: SigningWish & { names: AlternativeName[] }): Promise<CertificateFacts> {
  const { publicKey } = await readRequest(wish.request)
  const notBefore = wish.now - DRIFT_MS
  return factsOf(
    await makeCertificate({
      serial: BigInt(wish.serial),
      notBefore,
      notAfter: notBefore + wish.lifeMs,
      publicKey,
      signer: signerOf(wish.authority),
      use: 'service',
      purposes: ['client', 'server'],
      names: wish.names,
    }),
  )
}

/** For the authority of another datacenter, which signs leaves and nothing else. */
export async function signAuthority(wish: SigningWish): Promise<string> {
  const { subject, publicKey, names } = await readRequest(wish.request)
  const notBefore = wish.now - DRIFT_MS
  return makeCertificate({
    subject: subject.toString() === '' ? undefined : subject,
    serial: BigInt(wish.serial),
    notBefore,
    notAfter: notBefore + wish.lifeMs,
    publicKey,
    signer: signerOf(wish.authority),
    use: 'last-authority',
    names,
  })
}

/** A new root, signed by the one before it: whoever knows only that one believes what the new one signs. */
export async function crossSign(wish: {
  certificate: string
  authority: Authority
  serial: number
  now: WallMs
}): Promise<string> {
  const notBefore = wish.now - DRIFT_MS
  return reissue(wish.certificate, {
    serial: BigInt(wish.serial),
    notBefore,
    notAfter: notBefore + CROSS_SIGNED_MS,
    signer: signerOf(wish.authority),
  })
}

/** A key, and the request for its certificate. */
export async function request(wish: {
  names: AlternativeName[]
  authority: boolean
  keyType: string
  keyBits: number
}): Promise<{ request: string; privateKey: string }> {
  const key = await newKey(wish.keyType, wish.keyBits)
  return { request: await makeRequest({ ...wish, key }), privateKey: pemOfKey(key) }
}

/** Parsed once: the same authority signs many. */
let last: { pem: string; signer: Signer } | undefined

function signerOf({ certificate, privateKey }: Authority): Signer {
  const pem = certificate + privateKey
  if (last?.pem !== pem) last = { pem, signer: { certificate, key: createPrivateKey(privateKey) } }
  return last.signer
}

function withColons(hex: string): string {
  return (hex.match(/../g) ?? []).join(':')
}
