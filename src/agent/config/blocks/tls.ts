/**
 * The `tls` block: validates fields, versions and cipher suites, and resolves the settings for each kind of connection.
 * certificates.ts reads the files. Source: agent/config/builder.go (buildTLSConfig), types/tls.go.
 */

import { quoteGo } from '../../../base/go/quote.ts'
import { hasCurve } from '../../../host/tls/contexts.ts'
import type { TlsOptions, TlsVersion } from '../../../host/tls/options.ts'
import type { ConfigDisk } from '../input/files.ts'
import type { Reader } from '../input/reader.ts'
import { type Settings, settingAt } from '../input/settings.ts'
import { type CertificateFiles, CertificateReader, type CertificateSource, isValidFor } from './certificates.ts'

/** TLS settings of one kind of connection. */
export interface TlsProtocolConfig {
  options: TlsOptions
  /** Require a client certificate signed by a trusted CA. */
  verifyIncoming: boolean
  /** Absent without a certificate. */
  source?: CertificateSource
}

export interface TlsConfig {
  /** RPC between agents. */
  internalRpc: TlsProtocolConfig & {
    /** Use TLS for outgoing connections, and verify the server's certificate. */
    verifyOutgoing: boolean
    /** Require server certificates to have the name `server.DATACENTER.DOMAIN`. */
    verifyServerHostname: boolean
    /** Advertise TLS support in this server's gossip tags. */
    advertised: boolean
  }
  https: TlsProtocolConfig
  /** The port `grpc_tls`. */
  grpc: TlsProtocolConfig
  /** Time allowed until a client's first request. */
  httpsHandshakeMs: number
  /** If set, health checks use the agent's certificate and CAs, and expect this server name. */
  forChecks: { serverName: string } | undefined
  /** Certificate and key paths, whose contents may be renewed while the agent runs. */
  paths: string[]
}

const BLOCKS = ['defaults', 'internal_rpc', 'https', 'grpc'] as const
type Block = (typeof BLOCKS)[number]

/** Fields that are valid only in certain blocks. */
const ONLY_IN: Record<string, readonly Block[]> = {
  verify_outgoing: ['defaults', 'internal_rpc', 'https'],
  verify_server_hostname: ['defaults', 'internal_rpc'],
  use_auto_cert: ['grpc'],
}

const AUTO = 'TLSv1.2'
/** TLS versions by Consul's names; the first is the default. */
const VERSIONS = new Map<string, TlsVersion>([
  ['', AUTO],
  ['TLS_AUTO', AUTO],
  ['TLSv1_0', 'TLSv1'],
  ['TLSv1_1', 'TLSv1.1'],
  ['TLSv1_2', 'TLSv1.2'],
  ['TLSv1_3', 'TLSv1.3'],
])
const CURVES = ['X25519MLKEM768', 'X25519', 'P-256', 'P-384', 'P-521']
const CIPHERS = new Set(
  ['ECDSA', 'RSA'].flatMap((key) =>
    ['AES_128_CBC_SHA', 'AES_128_GCM_SHA256', 'AES_256_CBC_SHA', 'AES_256_GCM_SHA384', 'CHACHA20_POLY1305_SHA256'].map(
      (cipher) => `TLS_ECDHE_${key}_WITH_${cipher}`,
    ),
  ),
)

/** @returns an error message for the first field that is in the wrong block */
export function misplacedTls(settings: Settings): string | undefined {
  for (const [field, blocks] of Object.entries(ONLY_IN)) {
    const wrong = BLOCKS.find((block) => !blocks.includes(block) && tlsSetting(settings, block, field) !== undefined)
    if (wrong === undefined) continue
    const right = blocks.map((block) => `tls.${block}.${field}`).join(', ')
    return `tls.${wrong}.${field} is not valid in this block: use ${right}`
  }
  return undefined
}

/** Error messages for invalid versions and cipher suites. */
export function tlsProblems(settings: Settings): string[] {
  return BLOCKS.flatMap((block) => {
    const version =
      tlsSetting(settings, block, 'tls_min_version') ?? tlsSetting(settings, 'defaults', 'tls_min_version') ?? ''
    const suites = tlsSetting(settings, block, 'tls_cipher_suites')
    const problems: string[] = []
    if (!VERSIONS.has(String(version)) && tlsSetting(settings, block, 'tls_min_version') !== undefined) {
      const known = [...VERSIONS.keys()].filter(Boolean).join(', ')
      problems.push(
        `tls.${block}.tls_min_version: unknown version ${quoteGo(String(version))}, must be one of ${known}`,
      )
    }
    for (const curve of curvesOf(tlsSetting(settings, block, 'tls_ecdh_curves'))) {
      const key = `tls.${block}.tls_ecdh_curves`
      if (!CURVES.includes(curve))
        problems.push(`${key}: unknown group ${quoteGo(curve)}, must be one of ${CURVES.join(', ')}`)
      else if (!hasCurve(curve)) problems.push(`${key}: this version of Node.js lacks ${curve}`)
    }
    if (suites === undefined) return problems
    const key = `tls.${block}.tls_cipher_suites`
    if (version === 'TLSv1_3') return [...problems, `${key}: cipher suites are not configurable with TLS 1.3`]
    const unknown = suitesOf(suites).filter((name) => !CIPHERS.has(name))
    if (unknown.length > 0) problems.push(`${key}: unsupported cipher suites: ${unknown.join(', ')}`)
    return problems
  })
}

function tlsSetting(settings: Settings, block: Block, field: string) {
  return settingAt(settings, `tls.${block}.${field}`)
}

function suitesOf(value: unknown): string[] {
  return String(value ?? '')
    .trim()
    .split(',')
    .filter((name) => name !== '')
}

const curvesOf = (value: unknown) => suitesOf(value).map((name) => name.trim())

export interface TlsBuildInput {
  settings: Settings
  read: Reader
  disk: ConfigDisk
  nodeName: string
  server: boolean
  /** The name that server certificates must have. */
  serverName: string
  handshakeMs: number
  problems: string[]
  warnings: string[]
}

/** Adds errors to `problems`, with their file names. Issues that affect only peers go to `warnings`. */
export function buildTls(input: TlsBuildInput): TlsConfig {
  const { settings, read, nodeName, server, serverName, handshakeMs, problems, warnings } = input
  const files = new CertificateReader(input)
  const rpc = buildProtocol('internal_rpc', settings, files, problems)
  const https = buildProtocol('https', settings, files, problems)
  const grpc = buildProtocol('grpc', settings, files, problems)
  const verifyServerHostname = inherited(settings, 'internal_rpc', 'verify_server_hostname') === true
  // Verifying the host name implies verifying the certificate.
  const verifyOutgoing = verifyServerHostname || inherited(settings, 'internal_rpc', 'verify_outgoing') === true
  if (verifyOutgoing && rpc.options.ca.length === 0 && !rpc.hasErrors) {
    problems.push(`${enabledKeys(settings, 'verify_outgoing', 'verify_server_hostname')} requires a CA: set ca_file`)
  }
  const { caFile, caPath, certFile } = rpc.files
  const { cert } = rpc.options
  if (verifyServerHostname && server && cert !== '' && !isValidFor(cert, serverName)) {
    const reason = `the certificate is not valid for ${serverName}, so agents with verify_server_hostname will reject this server`
    warnings.push(`${certFile}: ${reason}`)
  }
  return {
    internalRpc: {
      ...protocolConfigOf(rpc),
      verifyOutgoing,
      verifyServerHostname,
      advertised: caFile !== '' || caPath !== '',
    },
    https: protocolConfigOf(https),
    grpc: protocolConfigOf(grpc),
    httpsHandshakeMs: handshakeMs,
    forChecks: read.boolean('enable_agent_tls_for_checks')
      ? { serverName: read.string('server_name') || nodeName }
      : undefined,
    paths: files.paths(),
  }
}

type BuiltProtocol = TlsProtocolConfig & {
  files: CertificateFiles
  /** A file was unusable, which has already been reported. */
  hasErrors: boolean
}

const protocolConfigOf = ({ options, verifyIncoming, source }: BuiltProtocol): TlsProtocolConfig => ({
  options,
  verifyIncoming,
  ...(source && { source }),
})

function buildProtocol(block: Block, settings: Settings, reader: CertificateReader, problems: string[]): BuiltProtocol {
  const text = (field: string) => String(inherited(settings, block, field) ?? '')
  const files = {
    caFile: text('ca_file'),
    caPath: text('ca_path'),
    certFile: text('cert_file'),
    keyFile: text('key_file'),
  }
  const before = problems.length
  const certificates = reader.read(files)
  const hasErrors = problems.length > before || certificates.hasErrors
  const verifyIncoming = inherited(settings, block, 'verify_incoming') === true
  if (verifyIncoming && !hasErrors) {
    const key = tlsSetting(settings, block, 'verify_incoming') === undefined ? 'defaults' : block
    const missing = certificates.ca.length === 0 ? 'a CA: set ca_file' : 'a certificate: set cert_file and key_file'
    const problem = `tls.${key}.verify_incoming requires ${missing}`
    const hasAutoCert = ['auto_encrypt.tls', 'auto_config.enabled'].some((key) => settingAt(settings, key) === true)
    if ((certificates.ca.length === 0 || (certificates.cert === '' && !hasAutoCert)) && !problems.includes(problem))
      problems.push(problem)
  }
  const minVersion = VERSIONS.get(text('tls_min_version')) ?? AUTO
  // Cipher suites are ignored if the minimum version is TLS 1.3.
  const ciphers = minVersion === 'TLSv1.3' ? [] : suitesOf(inherited(settings, block, 'tls_cipher_suites'))
  const { ca, cert, key, source } = certificates
  const curves = curvesOf(inherited(settings, block, 'tls_ecdh_curves'))
  return {
    options: { ca, cert, key, minVersion, ciphers, ...(curves.length > 0 && { curves }) },
    verifyIncoming,
    ...(source && { source }),
    files,
    hasErrors,
  }
}

function inherited(settings: Settings, block: Block, field: string) {
  return tlsSetting(settings, block, field) ?? tlsSetting(settings, 'defaults', field)
}

/** Lists the keys of the given fields that are enabled. */
function enabledKeys(settings: Settings, ...fields: string[]): string {
  return fields
    .flatMap((field) => {
      const block = tlsSetting(settings, 'internal_rpc', field) === undefined ? 'defaults' : 'internal_rpc'
      return tlsSetting(settings, block, field) === true ? [`tls.${block}.${field}`] : []
    })
    .join(', ')
}
