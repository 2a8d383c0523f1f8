/**
 * Reads the certificates and keys that a configuration names, and finds what is wrong with them before anybody connects:
 * what no agent can work with is a problem, what other agents will take offence at is a warning. Each says which file it
 * is about.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { messageOf } from '../../base/message-of.ts'
import { pairFault } from '../../host/tls/tls-fault.ts'
import { hostnameError } from '../../host/x509/names.ts'
import { parseCertificate } from '../../host/x509/parse.ts'
import { makeTrustStore } from '../../host/x509/trust-store.ts'
import { type ConfigDisk, reasonOf } from './files.ts'

export interface CertificateFiles {
  caFile: string
  /** A folder of authorities; passed over when there is a file. */
  caPath: string
  certFile: string
  keyFile: string
}

export interface Papers {
  ca: string[]
  cert: string
  key: string
  /** Something could not be used. */
  faulty: boolean
}

export interface CertificateReader {
  /** Each fault is told once, however many ask for the file. */
  read(files: CertificateFiles): Papers
  /** What was looked at. */
  paths(): string[]
}

export interface CertificateReaderParts {
  disk: ConfigDisk
  problems: string[]
  warnings: string[]
}

/** A file that is of no use; the message is for whoever has to mend it. */
class FileFault extends Error {
  override name = 'FileFault'
}

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g
const KEY = /-----BEGIN ([A-Z ]*PRIVATE KEY)-----[\s\S]*?-----END \1-----/

export function makeCertificateReader({ disk, problems, warnings }: CertificateReaderParts): CertificateReader {
  const paths = new Set<string>()
  const authorities = new Map<string, X509Certificate[] | undefined>()
  const pairs = new Map<string, { chain: X509Certificate[]; key: string } | undefined>()

  function textOf(path: string): string {
    paths.add(path)
    try {
      return disk.kind(path) === 'missing' ? fail(path, 'no such file') : disk.read(path)
    } catch (error) {
      return error instanceof FileFault ? rethrow(error) : fail(path, `cannot be read: ${reasonOf(error)}`)
    }
  }

  function certificatesIn(path: string): X509Certificate[] {
    const text = textOf(path)
    const blocks = text.match(CERTIFICATE)
    if (blocks === null) return fail(path, noPem(text, 'certificate'))
    return blocks.map((pem, at) => {
      try {
        return new X509Certificate(pem.replaceAll('\r', ''))
      } catch {
        return fail(path, `certificate ${at + 1} in it is damaged`)
      }
    })
  }

  function keyIn(path: string): { key: KeyObject; pem: string } {
    const text = textOf(path)
    const pem = KEY.exec(text)?.[0].replaceAll('\r', '')
    if (pem === undefined) return fail(path, noPem(text, 'private key'))
    if (pem.includes('ENCRYPTED')) {
      return fail(path, 'the key is encrypted, and nobody is asked for its passphrase: decrypt it (openssl pkey)')
    }
    try {
      return { key: createPrivateKey(pem), pem: `${pem}\n` }
    } catch {
      return fail(path, 'the private key in it is damaged')
    }
  }

  /** Folders within the folder too. */
  function filesIn(folder: string): string[] {
    paths.add(folder)
    let names: string[]
    try {
      if (disk.kind(folder) !== 'folder') return fail(folder, 'no such folder')
      names = disk.list(folder).sort()
    } catch (error) {
      return error instanceof FileFault ? rethrow(error) : fail(folder, `cannot be read: ${reasonOf(error)}`)
    }
    return names.flatMap((name) => {
      const path = `${folder.replace(/\/+$/, '')}/${name}`
      return disk.kind(path) === 'folder' ? filesIn(path) : [path]
    })
  }

  function readAuthorities({ caFile, caPath }: CertificateFiles): X509Certificate[] {
    const files = caFile !== '' ? [caFile] : filesIn(caPath)
    if (files.length === 0) return fail(caPath, 'no certificate in this folder')
    return files.flatMap((file) => {
      const found = certificatesIn(file)
      for (const one of found) warnOfTime(file, one, 'an authority in it')
      return found
    })
  }

  function readPair({ certFile, keyFile }: CertificateFiles): { chain: X509Certificate[]; key: string } {
    const chain = certificatesIn(certFile)
    const { key, pem } = keyIn(keyFile)
    const own = chain.findIndex((one) => one.checkPrivateKey(key))
    if (own < 0) return fail(keyFile, `this is not the key of the certificate in ${certFile}`)
    if (own > 0) {
      return fail(
        certFile,
        `its own certificate must come first, before those that signed it, and is number ${own + 1}`,
      )
    }
    const fault = pairFault(String(chain[0]), pem)
    if (fault !== undefined) return fail(certFile, `no connection can be secured with it: ${fault}`)
    warnOfTime(certFile, chain[0]!, 'the certificate')
    return { chain, key: pem }
  }

  function warnOfTime(path: string, { validFromDate, validToDate }: X509Certificate, what: string): void {
    const now = Date.now()
    if (now > validToDate.getTime()) warn(path, `${what} has expired on ${day(validToDate)}: others refuse it`)
    else if (now < validFromDate.getTime()) {
      warn(path, `${what} holds only from ${day(validFromDate)} on: others refuse it until then`)
    }
  }

  function warn(path: string, text: string): void {
    const warning = `${path}: ${text}`
    if (!warnings.includes(warning)) warnings.push(warning)
  }

  /** Remembers what came of it, and tells a fault once. */
  function once<T>(known: Map<string, T | undefined>, name: string, read: () => T): T | undefined {
    if (known.has(name)) return known.get(name)
    let found: T | undefined
    try {
      found = read()
    } catch (error) {
      if (!(error instanceof FileFault)) throw error
      if (!problems.includes(error.message)) problems.push(error.message)
    }
    known.set(name, found)
    return found
  }

  return {
    read(files) {
      const { caFile, caPath, certFile, keyFile } = files
      const trusts = caFile !== '' || caPath !== ''
      // One without the other counts for nothing, as with Consul.
      const shows = certFile !== '' && keyFile !== ''
      const ca = trusts ? once(authorities, `${caFile}\n${caPath}`, () => readAuthorities(files)) : []
      const pair = shows ? once(pairs, `${certFile}\n${keyFile}`, () => readPair(files)) : undefined
      if (!shows && certFile !== keyFile) {
        const [given, missing] = certFile === '' ? [keyFile, 'cert_file'] : [certFile, 'key_file']
        warn(given, `of no use without ${missing}`)
      }
      const error = ca !== undefined && ca.length > 0 && pair !== undefined ? chainError(pair.chain, ca) : undefined
      if (error !== undefined) warn(certFile, `the certificate does not verify against ${caFile || caPath}: ${error}`)
      return {
        ca: [...new Set(ca?.map(String))],
        cert: pair?.chain.map(String).join('') ?? '',
        key: pair?.key ?? '',
        faulty: ca === undefined || (shows && pair === undefined),
      }
    },
    paths: () => [...paths],
  }
}

/** Why agents with the same CAs will refuse the chain. Its own expiry has a warning of its own. */
function chainError(chain: X509Certificate[], ca: X509Certificate[]): string | undefined {
  const { validFromDate, validToDate } = chain[0]!
  if (Date.now() < validFromDate.getTime() || Date.now() > validToDate.getTime()) return undefined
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

/** @param cert in PEM, of which the first counts */
export function isFor(cert: string, name: string): boolean {
  try {
    return hostnameError(parseCertificate(new X509Certificate(cert).raw), name) === undefined
  } catch {
    return false
  }
}

function noPem(text: string, what: string): string {
  // DER begins with a sequence, and a length of two bytes.
  if (text.startsWith('0') && !text.isWellFormed())
    return `it is in DER: turn it into PEM (openssl x509 or openssl pkey)`
  const other = CERTIFICATE.test(text) ? 'only certificates' : KEY.test(text) ? 'only a private key' : undefined
  CERTIFICATE.lastIndex = 0
  return other === undefined ? `there is no ${what} in it` : `there is no ${what} in it, but ${other}`
}

function day(date: Date): string {
  return date.toISOString().slice(0, 10)
}

function fail(path: string, why: string): never {
  throw new FileFault(`${path}: ${why}`)
}

function rethrow(error: Error): never {
  throw error
}
