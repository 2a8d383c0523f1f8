/**
 * Loads the configured certificates and keys, and validates them before any connection is made. Files that the agent
 * cannot use are errors, and certificates that other agents would reject are warnings. Every message names its file.
 */

import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { messageOf } from '../../../base/message-of.ts'
import { certificateBlocks, type PemBlock, pemBlocks } from '../../../base/text/pem.ts'
import { trimTrailing } from '../../../base/text/trim.ts'
import { opensslKeyPairError } from '../../../host/tls/openssl-check.ts'
import { firstToExpire } from '../../../host/x509/chain-expiry.ts'
import { hostnameError } from '../../../host/x509/names.ts'
import { parseCertificate } from '../../../host/x509/parse.ts'
import { makeTrustStore } from '../../../host/x509/trust-store.ts'
import { type ConfigDisk, reasonOf } from '../input/files.ts'

export interface CertificateFiles {
  caFile: string
  /** A directory of CA certificates; ignored if `caFile` is set. */
  caPath: string
  certFile: string
  keyFile: string
}

/** Where a certificate comes from, for the reports of its expiry. */
export interface CertificateSource {
  file: string
  /** The CA of its chain that expires first, as PEM, if that is before the certificate itself does. */
  limitedBy?: { cert: string; file: string }
  /** The agent itself replaces the certificate in time. */
  isRenewed?: boolean
}

export interface LoadedCertificates {
  ca: string[]
  cert: string
  key: string
  source: CertificateSource | undefined
  /** At least one file could not be used. */
  hasErrors: boolean
}

export interface CertificateReaderDeps {
  disk: ConfigDisk
  problems: string[]
  warnings: string[]
}

/** An unusable file. The message tells the operator what to fix. */
class FileError extends Error {
  override name = 'FileError'
}

export class CertificateReader {
  readonly #deps: CertificateReaderDeps
  readonly #paths = new Set<string>()
  readonly #fileOf = new Map<X509Certificate, string>()
  readonly #caCache = new Map<string, X509Certificate[] | undefined>()
  readonly #pairs = new Map<string, { chain: X509Certificate[]; key: string } | undefined>()

  constructor(deps: CertificateReaderDeps) {
    this.#deps = deps
  }

  /** Each error is reported once, however many settings name the file. */
  read(files: CertificateFiles): LoadedCertificates {
    const { caFile, caPath, certFile, keyFile } = files
    const hasCa = caFile !== '' || caPath !== ''
    // As in Consul, a certificate without a key, or the reverse, is ignored.
    const hasPair = certFile !== '' && keyFile !== ''
    const ca = hasCa ? this.#once(this.#caCache, `${caFile}\n${caPath}`, () => this.#readCas(files)) : []
    const pair = hasPair ? this.#once(this.#pairs, `${certFile}\n${keyFile}`, () => this.#readPair(files)) : undefined
    if (!hasPair && certFile !== keyFile) {
      const [configured, missing] = certFile === '' ? [keyFile, 'cert_file'] : [certFile, 'key_file']
      this.#warn(configured, `ignored without ${missing}`)
    }
    const error = ca !== undefined && ca.length > 0 && pair !== undefined ? chainError(pair.chain, ca) : undefined
    if (error !== undefined)
      this.#warn(certFile, `the certificate does not verify against ${caFile || caPath}: ${error}`)
    return {
      ca: [...new Set(ca?.map(String))],
      cert: pair?.chain.map(String).join('') ?? '',
      key: pair?.key ?? '',
      source: pair && this.#sourceOf(pair.chain, ca ?? [], certFile),
      hasErrors: ca === undefined || (hasPair && pair === undefined),
    }
  }

  /** The paths that were read. */
  paths(): string[] {
    return [...this.#paths]
  }

  #sourceOf(chain: X509Certificate[], ca: X509Certificate[], file: string): CertificateSource {
    const first = firstToExpire(chain, ca)
    return first === chain[0]
      ? { file }
      : { file, limitedBy: { cert: String(first), file: this.#fileOf.get(first) ?? file } }
  }

  #textOf(path: string): string {
    this.#paths.add(path)
    const { disk } = this.#deps
    if (accessing(path, () => disk.kind(path)) === 'missing') return fail(path, 'no such file')
    return accessing(path, () => disk.read(path))
  }

  #certificatesIn(path: string): X509Certificate[] {
    const text = this.#textOf(path)
    const blocks = certificateBlocks(text)
    if (blocks.length === 0) return fail(path, missingPemMessage(text, 'certificate'))
    return blocks.map(({ text: pem }, at) => {
      try {
        return new X509Certificate(pem)
      } catch {
        return fail(path, `failed to parse certificate ${at + 1}`)
      }
    })
  }

  #keyIn(path: string): { key: KeyObject; pem: string } {
    const text = this.#textOf(path)
    const pem = keyBlock(text)?.text
    if (pem === undefined) return fail(path, missingPemMessage(text, 'private key'))
    if (pem.includes('ENCRYPTED')) {
      return fail(path, 'the key is encrypted, and passphrases are not supported: decrypt it (openssl pkey)')
    }
    try {
      return { key: createPrivateKey(pem), pem: `${pem}\n` }
    } catch {
      return fail(path, 'failed to parse the private key')
    }
  }

  /** Includes subdirectories. */
  #filesIn(folder: string): string[] {
    const { disk } = this.#deps
    this.#paths.add(folder)
    if (accessing(folder, () => disk.kind(folder)) !== 'folder') return fail(folder, 'no such directory')
    const names = accessing(folder, () => disk.list(folder).sort())
    return names.flatMap((name) => {
      const path = `${trimTrailing(folder, '/')}/${name}`
      return disk.kind(path) === 'folder' ? this.#filesIn(path) : [path]
    })
  }

  #readCas({ caFile, caPath }: CertificateFiles): X509Certificate[] {
    const files = caFile !== '' ? [caFile] : this.#filesIn(caPath)
    if (files.length === 0) return fail(caPath, 'no certificate found in this directory')
    const all = files.flatMap((file) => {
      const found = this.#certificatesIn(file)
      for (const one of found) this.#fileOf.set(one, file)
      return found
    })
    // A bundle may keep a CA that is no longer needed. If the agent's own chain needs it, `chainError` says so.
    if (!all.some(isValidNow))
      for (const one of all) this.#warnIfNotValidNow(this.#fileOf.get(one)!, one, 'a CA certificate')
    return all
  }

  #readPair({ certFile, keyFile }: CertificateFiles): { chain: X509Certificate[]; key: string } {
    const chain = this.#certificatesIn(certFile)
    const { key, pem } = this.#keyIn(keyFile)
    const leafIndex = chain.findIndex((one) => one.checkPrivateKey(key))
    if (leafIndex < 0) return fail(keyFile, `the key does not match the certificate in ${certFile}`)
    if (leafIndex > 0)
      fail(certFile, `the certificate for the key must come first, before its issuers, but is number ${leafIndex + 1}`)
    const opensslError = opensslKeyPairError(String(chain[0]), pem)
    if (opensslError !== undefined) return fail(certFile, `cannot be used for TLS: ${opensslError}`)
    this.#warnIfNotValidNow(certFile, chain[0]!, 'the certificate')
    return { chain, key: pem }
  }

  #warnIfNotValidNow(path: string, { validFrom, validTo }: X509Certificate, what: string): void {
    const [now, from, to] = [new Date(), new Date(validFrom), new Date(validTo)]
    if (now > to) this.#warn(path, `${what} expired on ${day(to)}: peers will reject it`)
    else if (now < from) this.#warn(path, `${what} is not valid before ${day(from)}: peers will reject it until then`)
  }

  #warn(path: string, text: string): void {
    const warning = `${path}: ${text}`
    if (!this.#deps.warnings.includes(warning)) this.#deps.warnings.push(warning)
  }

  /** Caches the result, so that an error is reported only once. */
  #once<T>(cache: Map<string, T | undefined>, name: string, read: () => T): T | undefined {
    if (cache.has(name)) return cache.get(name)
    let found: T | undefined
    try {
      found = read()
    } catch (error) {
      if (!(error instanceof FileError)) throw error
      if (!this.#deps.problems.includes(error.message)) this.#deps.problems.push(error.message)
    }
    cache.set(name, found)
    return found
  }
}

/** Why agents with the same CAs would reject the chain. The expiry of the leaf has a separate warning. */
function chainError(chain: X509Certificate[], ca: X509Certificate[]): string | undefined {
  if (!isValidNow(chain[0]!)) return undefined
  try {
    makeTrustStore(ca.map(String)).verify(
      chain.map(({ raw }) => raw),
      { usage: 'any' },
    )
    return undefined
  } catch (error) {
    return messageOf(error)
  }
}

function isValidNow({ validFrom, validTo }: X509Certificate): boolean {
  return Date.now() >= Date.parse(validFrom) && Date.now() <= Date.parse(validTo)
}

/** Whether the certificate is valid for the name. @param cert PEM; only its first certificate is checked */
export function isValidFor(cert: string, name: string): boolean {
  try {
    return hostnameError(parseCertificate(new X509Certificate(cert).raw), name) === undefined
  } catch {
    return false
  }
}

function keyBlock(text: string): PemBlock | undefined {
  return pemBlocks(text).find(({ type }) => type.endsWith('PRIVATE KEY'))
}

function missingPemMessage(text: string, what: string): string {
  // DER starts with a SEQUENCE tag and a two-byte length.
  if (text.startsWith('0') && !text.isWellFormed())
    return `the file is DER-encoded: convert it to PEM (openssl x509 or openssl pkey)`
  const hasCertificates = certificateBlocks(text).length > 0
  const other = hasCertificates ? 'only certificates' : keyBlock(text) && 'only a private key'
  return other === undefined ? `no ${what} found` : `no ${what} found, ${other}`
}

function day(date: Date): string {
  return date.toISOString().slice(0, 10)
}

function fail(path: string, reason: string): never {
  throw new FileError(`${path}: ${reason}`)
}

function accessing<T>(path: string, access: () => T): T {
  try {
    return access()
  } catch (error) {
    return fail(path, `cannot be read: ${reasonOf(error)}`)
  }
}
