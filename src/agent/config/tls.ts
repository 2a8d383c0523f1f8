/**
 * The `tls` block: which fields belong to which of its blocks, which versions and cipher suites there are, and what holds
 * for each kind of connection in the end. The files that it names are read by certificates.ts.
 * Source: agent/config/builder.go (buildTLSConfig), types/tls.go.
 */
import { quoteGo } from '../../base/go-quote.ts'
import type { TlsTerms, TlsVersion } from '../../host/tls/tls-terms.ts'
import { type CertificateFiles, type CertificateReader, isFor, makeCertificateReader } from './certificates.ts'
import { type Settings, settingAt } from './decode.ts'
import type { ConfigDisk } from './files.ts'
import type { Reader } from './reader.ts'

/** Of one kind of connection. */
export interface TlsUse {
  terms: TlsTerms
  /** Whoever comes must show a certificate of one of the authorities. */
  verifyIncoming: boolean
}

export interface TlsConfig {
  /** Between agents. */
  internalRpc: TlsUse & {
    /** What goes out is secret, and goes only to whom an authority has certified. */
    verifyOutgoing: boolean
    /** Servers must be certified as such: by the name `server.DATACENTER.DOMAIN`. */
    verifyServerHostname: boolean
    /** Others are told in gossip that this server knows TLS. */
    advertised: boolean
  }
  https: TlsUse
  /** How long a client may take until its first request. */
  httpsHandshakeMs: number
  /** HTTP and other checks show the agent's certificate and trust its authorities; the name is that which they expect. */
  forChecks: { serverName: string } | undefined
  /** Files and folders with certificates and keys, which may be renewed while the agent runs. */
  paths: string[]
}

const BLOCKS = ['defaults', 'internal_rpc', 'https', 'grpc'] as const
type Block = (typeof BLOCKS)[number]

/** Fields that mean nothing in other blocks. */
const ONLY_IN: Record<string, readonly Block[]> = {
  verify_outgoing: ['defaults', 'internal_rpc', 'https'],
  verify_server_hostname: ['internal_rpc'],
  use_auto_cert: ['grpc'],
}

const AUTO = 'TLSv1.2'
/** By Consul's names for them; the first counts where there is none. */
const VERSIONS = new Map<string, TlsVersion>([
  ['', AUTO],
  ['TLS_AUTO', AUTO],
  ['TLSv1_0', 'TLSv1'],
  ['TLSv1_1', 'TLSv1.1'],
  ['TLSv1_2', 'TLSv1.2'],
  ['TLSv1_3', 'TLSv1.3'],
])
const CIPHERS = new Set(
  ['ECDSA', 'RSA'].flatMap((key) =>
    ['AES_128_CBC_SHA', 'AES_128_GCM_SHA256', 'AES_256_CBC_SHA', 'AES_256_GCM_SHA384', 'CHACHA20_POLY1305_SHA256'].map(
      (cipher) => `TLS_ECDHE_${key}_WITH_${cipher}`,
    ),
  ),
)

/** @returns the first field that stands where it means nothing */
export function misplacedTls(settings: Settings): string | undefined {
  for (const [field, blocks] of Object.entries(ONLY_IN)) {
    const wrong = BLOCKS.find((block) => !blocks.includes(block) && said(settings, block, field) !== undefined)
    if (wrong === undefined) continue
    const right = blocks.map((block) => `tls.${block}.${field}`).join(', ')
    return `tls.${wrong}.${field} is not a setting: it goes to ${right}`
  }
  return undefined
}

/** Values that cannot be, each with its key. */
export function tlsProblems(settings: Settings): string[] {
  return BLOCKS.flatMap((block) => {
    const version = said(settings, block, 'tls_min_version') ?? said(settings, 'defaults', 'tls_min_version') ?? ''
    const suites = said(settings, block, 'tls_cipher_suites')
    const problems: string[] = []
    if (!VERSIONS.has(String(version)) && said(settings, block, 'tls_min_version') !== undefined) {
      const known = [...VERSIONS.keys()].filter(Boolean).join(', ')
      problems.push(
        `tls.${block}.tls_min_version: unknown version ${quoteGo(String(version))}, must be one of ${known}`,
      )
    }
    if (suites === undefined) return problems
    const key = `tls.${block}.tls_cipher_suites`
    if (version === 'TLSv1_3') return [...problems, `${key}: TLS 1.3 chooses its cipher suites itself`]
    const unknown = suitesOf(suites).filter((name) => !CIPHERS.has(name))
    if (unknown.length > 0) problems.push(`${key}: unsupported cipher suites: ${unknown.join(', ')}`)
    return problems
  })
}

function said(settings: Settings, block: Block, field: string) {
  return settingAt(settings, `tls.${block}.${field}`)
}

function suitesOf(value: unknown): string[] {
  return String(value ?? '')
    .trim()
    .split(',')
    .filter((name) => name !== '')
}

export interface TlsParts {
  settings: Settings
  read: Reader
  disk: ConfigDisk
  nodeName: string
  server: boolean
  /** That which a server must be certified as. */
  serverName: string
  handshakeMs: number
  problems: string[]
  warnings: string[]
}

/** What cannot be used goes to `problems`, each with its file; what will only trouble others goes to `warnings`. */
export function buildTls(parts: TlsParts): TlsConfig {
  const { settings, read, nodeName, server, serverName, handshakeMs, problems, warnings } = parts
  const files = makeCertificateReader(parts)
  const rpc = buildUse('internal_rpc', settings, files, problems)
  const https = buildUse('https', settings, files, problems)
  // Not served yet; what is wrong with it is told all the same.
  buildUse('grpc', settings, files, problems)
  const verifyServerHostname = said(settings, 'internal_rpc', 'verify_server_hostname') === true
  // Whoever checks names has to check certificates.
  const verifyOutgoing = verifyServerHostname || inherited(settings, 'internal_rpc', 'verify_outgoing') === true
  if (verifyOutgoing && rpc.terms.ca.length === 0 && !rpc.faulty) {
    problems.push(`${whoSays(settings, 'verify_outgoing', 'verify_server_hostname')} needs authorities: set ca_file`)
  }
  const { caFile, caPath, certFile } = rpc.files
  const { cert } = rpc.terms
  if (verifyServerHostname && server && cert !== '' && !isFor(cert, serverName)) {
    const why = `the certificate is not for ${serverName}, and agents with verify_server_hostname refuse this server`
    warnings.push(`${certFile}: ${why}`)
  }
  return {
    internalRpc: { ...useOf(rpc), verifyOutgoing, verifyServerHostname, advertised: caFile !== '' || caPath !== '' },
    https: useOf(https),
    httpsHandshakeMs: handshakeMs,
    forChecks: read.flag('enable_agent_tls_for_checks')
      ? { serverName: read.text('server_name') || nodeName }
      : undefined,
    paths: files.paths(),
  }
}

type BuiltUse = TlsUse & {
  files: CertificateFiles
  /** A file could not be used, and that was told. */
  faulty: boolean
}

const useOf = ({ terms, verifyIncoming }: BuiltUse): TlsUse => ({ terms, verifyIncoming })

function buildUse(block: Block, settings: Settings, reader: CertificateReader, problems: string[]): BuiltUse {
  const text = (field: string) => String(inherited(settings, block, field) ?? '')
  const files = {
    caFile: text('ca_file'),
    caPath: text('ca_path'),
    certFile: text('cert_file'),
    keyFile: text('key_file'),
  }
  const before = problems.length
  const papers = reader.read(files)
  const faulty = problems.length > before || papers.faulty
  const verifyIncoming = inherited(settings, block, 'verify_incoming') === true
  if (verifyIncoming && !faulty) {
    const key = said(settings, block, 'verify_incoming') === undefined ? 'defaults' : block
    const missing = papers.ca.length === 0 ? 'authorities: set ca_file' : 'a certificate: set cert_file and key_file'
    const fault = `tls.${key}.verify_incoming needs ${missing}`
    const isGivenOne = ['auto_encrypt.tls', 'auto_config.enabled'].some((key) => settingAt(settings, key) === true)
    if ((papers.ca.length === 0 || (papers.cert === '' && !isGivenOne)) && !problems.includes(fault))
      problems.push(fault)
  }
  const minVersion = VERSIONS.get(text('tls_min_version')) ?? AUTO
  // What was meant for older versions is passed over where it cannot hold.
  const ciphers = minVersion === 'TLSv1.3' ? [] : suitesOf(inherited(settings, block, 'tls_cipher_suites'))
  const { ca, cert, key } = papers
  return { terms: { ca, cert, key, minVersion, ciphers }, verifyIncoming, files, faulty }
}

function inherited(settings: Settings, block: Block, field: string) {
  return said(settings, block, field) ?? said(settings, 'defaults', field)
}

/** The keys of those that are on. */
function whoSays(settings: Settings, ...fields: string[]): string {
  return fields
    .flatMap((field) => {
      const block = said(settings, 'internal_rpc', field) === undefined ? 'defaults' : 'internal_rpc'
      return said(settings, block, field) === true ? [`tls.${block}.${field}`] : []
    })
    .join(', ')
}
