/**
 * Test certificates: CAs and the valid or invalid certificates that they sign. Generated in process by @peculiar/x509,
 * in a few milliseconds each.
 */
import { webcrypto, X509Certificate } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as x509 from './x509-library.ts'

const DAY_MS = 86_400_000
const ALGORITHMS = {
  ec: { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' },
  rsa: { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256', publicExponent: new Uint8Array([1, 0, 1]), modulusLength: 2048 },
  weak: { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256', publicExponent: new Uint8Array([1, 0, 1]), modulusLength: 512 },
} as const
const SERVER = '1.3.6.1.5.5.7.3.1'
const CLIENT = '1.3.6.1.5.5.7.3.2'

/** Both in PEM. */
export interface Pair {
  cert: string
  key: string
}

export interface CertOptions {
  /** DNS, IP and URI subject alternative names. */
  names?: string[]
  ips?: string[]
  uris?: string[]
  /** Validity period, in days from now. */
  fromDays?: number
  untilDays?: number
  /** Extended key usages; both by default. */
  uses?: ('server' | 'client')[]
  key?: keyof typeof ALGORITHMS
  /** Whether it is a CA certificate. */
  isCa?: boolean
}

export interface TestCa extends Pair {
  issue(options?: CertOptions): Promise<Pair>
  /** Creates an intermediate CA. Its `cert` does not include the chain. */
  intermediate(name: string, options?: CertOptions): Promise<TestCa>
  /** The same name and key, self-signed for another period. */
  renewed(untilDays: number): Promise<string>
}

export async function makeTestCa(name = 'Test Authority', options: CertOptions = {}): Promise<TestCa> {
  return signed(`CN=${name}`, { untilDays: 3650, ...options, isCa: true })
}

/** A self-signed leaf certificate. */
export async function selfSigned(options: CertOptions = {}): Promise<Pair> {
  const { cert, key } = await signed('CN=alone', options)
  return { cert, key }
}

async function signed(
  subject: string,
  options: CertOptions,
  issuer?: { certificate: x509.X509Certificate; signingKey: webcrypto.CryptoKey; algorithm: object },
): Promise<TestCa> {
  const algorithm = ALGORITHMS[options.key ?? 'ec']
  const keys = (await webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify'])) as webcrypto.CryptoKeyPair
  const { names = [], ips = [], fromDays = -1, untilDays = 365, uses = ['server', 'client'], isCa = false } = options
  const alternatives = [
    ...names.map((value) => ({ type: 'dns', value }) as const),
    ...ips.map((value) => ({ type: 'ip', value }) as const),
    ...(options.uris ?? []).map((value) => ({ type: 'url', value }) as const),
  ]
  const flags = x509.KeyUsageFlags
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: Buffer.from(webcrypto.getRandomValues(new Uint8Array(8)))
      .toString('hex')
      .replace(/^./, '1'),
    subject,
    issuer: issuer?.certificate.subject ?? subject,
    notBefore: new Date(Date.now() + fromDays * DAY_MS),
    notAfter: new Date(Date.now() + untilDays * DAY_MS),
    publicKey: keys.publicKey,
    signingKey: issuer?.signingKey ?? keys.privateKey,
    signingAlgorithm: (issuer?.algorithm ?? algorithm) as webcrypto.EcdsaParams,
    extensions: [
      new x509.BasicConstraintsExtension(isCa, undefined, true),
      new x509.KeyUsagesExtension(
        isCa ? flags.keyCertSign | flags.cRLSign | flags.digitalSignature : flags.digitalSignature,
        true,
      ),
      ...(isCa ? [] : [new x509.ExtendedKeyUsageExtension(uses.map((use) => (use === 'server' ? SERVER : CLIENT)))]),
      ...(alternatives.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(alternatives)]),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  })
  const own = { certificate, signingKey: keys.privateKey, algorithm }
  const pkcs8 = Buffer.from(await webcrypto.subtle.exportKey('pkcs8', keys.privateKey))
  const lines = pkcs8
    .toString('base64')
    .match(/.{1,64}/g)!
    .join('\n')
  return {
    cert: new X509Certificate(Buffer.from(certificate.rawData)).toString(),
    key: `-----BEGIN PRIVATE KEY-----\n${lines}\n-----END PRIVATE KEY-----\n`,
    async renewed(days) {
      const notAfter = new Date(Date.now() + days * DAY_MS)
      const { extensions, notBefore } = certificate
      const parts = { name: subject, keys, notBefore, notAfter, extensions, signingAlgorithm: algorithm }
      return `${await x509.X509CertificateGenerator.createSelfSigned(parts)}\n`
    },
    issue: (requested = {}) =>
      signed(`CN=${(requested.names?.[0] ?? 'somebody').replaceAll(';', '\\;')}`, requested, own),
    intermediate: (name, requested) => signed(`CN=${name}`, { untilDays: 3650, ...requested, isCa: true }, own),
  }
}

/** The names of a server certificate, as issued by `consul tls cert create -server`. */
export function serverNames(datacenter = 'dc1'): CertOptions {
  return { names: [`server.${datacenter}.consul`, 'localhost'], ips: ['127.0.0.1'] }
}

/** Writes each text to `NAME.pem` in the folder, creating it if needed. @returns the paths by name */
export function writeAll<K extends string>(folder: string, texts: Record<K, string>): Record<K, string> {
  mkdirSync(folder, { recursive: true })
  const paths = {} as Record<K, string>
  for (const [name, text] of Object.entries(texts) as [K, string][]) {
    paths[name] = join(folder, `${name}.pem`)
    writeFileSync(paths[name], text)
  }
  return paths
}
