/**
 * Loads the configured certificates and keys, and validates them before any connection is made. Files that the agent
 * cannot use are errors, and certificates that other agents would reject are warnings. Every message names its file.
 */

import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { messageOf } from '../../base/message-of.ts'
import { certificateBlocks, type PemBlock, pemBlocks } from '../../base/pem.ts'
import { trimTrailing } from '../../base/trim.ts'
import { opensslKeyPairError } from '../../host/tls/openssl-check.ts'
import { hostnameError } from '../../host/x509/names.ts'
import { parseCertificate } from '../../host/x509/parse.ts'
import { makeTrustStore } from '../../host/x509/trust-store.ts'
import { type ConfigDisk, reasonOf } from './files.ts'

export interface CertificateFiles {
  caFile: string
  /** A directory of CA certificates; ignored if `caFile` is set. */
  caPath: string
  certFile: string
  keyFile: string
}

export interface LoadedCertificates {
  ca: string[]
  cert: string
  key: string
  /** At least one file could not be used. */
  hasErrors: boolean
}

export interface CertificateReader {
  /** Each error is reported once, however many settings name the file. */
  read(files: CertificateFiles): LoadedCertificates
  /** The paths that were read. */
  paths(): string[]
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

export function makeCertificateReader({ disk, problems, warnings }: CertificateReaderDeps): CertificateReader {
  const paths = new Set<string>()
  const caCache = new Map<string, X509Certificate[] | undefined>()
  const pairs = new Map<string, { chain: X509Certificate[]; key: string } | undefined>()

  function textOf(path: string): string {
    paths.add(path)
    try {
      return disk.kind(path) === 'missing' ? fail(path, 'no such file') : disk.read(path)
    } catch (error) {
      return error instanceof FileError ? rethrow(error) : fail(path, `cannot be read: ${reasonOf(error)}`)
    }
  }

  function certificatesIn(path: string): X509Certificate[] {
    const text = textOf(path)
    const blocks = certificateBlocks(text)
    if (blocks.length === 0) return fail(path, missingPemMessage(text, 'certificate'))
    return blocks.map(({ text: pem }, at) => {
      try {
        return new X509Certificate(pem.replaceAll('\r', ''))
      } catch {
        return fail(path, `failed to parse certificate ${at + 1}`)
      }
    })
  }

  function keyIn(path: string): { key: KeyObject; pem: string } {
    const text = textOf(path)
    const pem = keyBlock(text)?.text.replaceAll('\r', '')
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
  function filesIn(folder: string): string[] {
    paths.add(folder)
    let names: string[]
    try {
      if (disk.kind(folder) !== 'folder') return fail(folder, 'no such directory')
      names = disk.list(folder).sort()
    } catch (error) {
      return error instanceof FileError ? rethrow(error) : fail(folder, `cannot be read: ${reasonOf(error)}`)
    }
    return names.flatMap((name) => {
      const path = `${trimTrailing(folder, '/')}/${name}`
      return disk.kind(path) === 'folder' ? filesIn(path) : [path]
    })
  }

  function readCas({ caFile, caPath }: CertificateFiles): X509Certificate[] {
    const files = caFile !== '' ? [caFile] : filesIn(caPath)
    if (files.length === 0) return fail(caPath, 'no certificate found in this directory')
    return files.flatMap((file) => {
      const found = certificatesIn(file)
      for (const one of found) warnIfNotValidNow(file, one, 'a CA certificate')
      return found
    })
  }

  function readPair({ certFile, keyFile }: CertificateFiles): { chain: X509Certificate[]; key: string } {
    const chain = certificatesIn(certFile)
    const { key, pem } = keyIn(keyFile)
    const leafIndex = chain.findIndex((one) => one.checkPrivateKey(key))
    if (leafIndex < 0) return fail(keyFile, `the key does not match the certificate in ${certFile}`)
    if (leafIndex > 0) {
      return fail(
        certFile,
        `the certificate for the key must come first, before its issuers, but is number ${leafIndex + 1}`,
      )
    }
    const opensslError = opensslKeyPairError(String(chain[0]), pem)
    if (opensslError !== undefined) return fail(certFile, `cannot be used for TLS: ${opensslError}`)
    warnIfNotValidNow(certFile, chain[0]!, 'the certificate')
    return { chain, key: pem }
  }

  function warnIfNotValidNow(path: string, { validFrom, validTo }: X509Certificate, what: string): void {
    const [now, from, to] = [new Date(), new Date(validFrom), new Date(validTo)]
    if (now > to) warn(path, `${what} expired on ${day(to)}: peers will reject it`)
    else if (now < from) warn(path, `${what} is not valid before ${day(from)}: peers will reject it until then`)
  }

  function warn(path: string, text: string): void {
    const warning = `${path}: ${text}`
    if (!warnings.includes(warning)) warnings.push(warning)
  }

  /** Caches the result, so that an error is reported only once. */
  function once<T>(cache: Map<string, T | undefined>, name: string, read: () => T): T | undefined {
    if (cache.has(name)) return cache.get(name)
    let found: T | undefined
    try {
      found = read()
    } catch (error) {
      if (!(error instanceof FileError)) throw error
      if (!problems.includes(error.message)) problems.push(error.message)
    }
    cache.set(name, found)
    return found
  }

  return {
    read(files) {
      const { caFile, caPath, certFile, keyFile } = files
      const hasCa = caFile !== '' || caPath !== ''
      // As in Consul, a certificate without a key, or the reverse, is ignored.
      const hasPair = certFile !== '' && keyFile !== ''
      const ca = hasCa ? once(caCache, `${caFile}\n${caPath}`, () => readCas(files)) : []
      const pair = hasPair ? once(pairs, `${certFile}\n${keyFile}`, () => readPair(files)) : undefined
      if (!hasPair && certFile !== keyFile) {
        const [configured, missing] = certFile === '' ? [keyFile, 'cert_file'] : [certFile, 'key_file']
        warn(configured, `ignored without ${missing}`)
      }
      const error = ca !== undefined && ca.length > 0 && pair !== undefined ? chainError(pair.chain, ca) : undefined
      if (error !== undefined) warn(certFile, `the certificate does not verify against ${caFile || caPath}: ${error}`)
      return {
        ca: [...new Set(ca?.map(String))],
        cert: pair?.chain.map(String).join('') ?? '',
        key: pair?.key ?? '',
        hasErrors: ca === undefined || (hasPair && pair === undefined),
      }
    },
    paths: () => [...paths],
  }
}

/** Why agents with the same CAs would reject the chain. The expiry of the leaf has a separate warning. */
function chainError(chain: X509Certificate[], ca: X509Certificate[]): string | undefined {
  const { validFrom, validTo } = chain[0]!
  if (Date.now() < Date.parse(validFrom) || Date.now() > Date.parse(validTo)) return undefined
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

function rethrow(error: Error): never {
  throw error
}
