/**
 * The mesh's TLS contexts and secrets. Contexts refer to certificates by name (SDS), so they are equal for all proxies
 * and do not change when a certificate is renewed or the CA rotates.
 */
import { laterParts } from '../../../model/config-entries/later-uses.ts'
import { restrictingPaths, unknownReason } from '../../../model/config-entries/unknown-fields.ts'
import type { CommonTlsContext, Secret, TlsParameters, TransportSocket } from '../../../model/envoy/types.ts'
import { spellingsOf } from '../../mesh/ids.ts'
import type { ProxyConfig } from '../proxy.ts'
import { type CatalogReader, derivation, type ProxyQueries, type ProxyReader } from '../reader.ts'
import { adsSource, isHttp2, listField } from './values.ts'

export const LEAF_SECRET = 'leaf'
export const ROOTS_SECRET = 'roots'

/** Adds the roots and a service's certificate to a proxy's secrets. */
export function addMeshSecrets(
  config: ProxyConfig,
  service: string,
  name = LEAF_SECRET,
  dnsNames: string[] = [],
): void {
  config.secrets.set(ROOTS_SECRET, derivation(rootsSecret, {}))
  config.secrets.set(name, derivation(leafSecret, { name, service, ...listField('dnsNames', dnsNames) }))
}

/** Like `addMeshSecrets`, for a mesh gateway's own certificate. */
export function addGatewaySecrets(config: ProxyConfig): void {
  config.secrets.set(ROOTS_SECRET, derivation(rootsSecret, {}))
  config.secrets.set(LEAF_SECRET, derivation(leafSecret, { name: LEAF_SECRET, service: '', meshGateway: true }))
}

const withNewline = (pem: string) => (pem.endsWith('\n') ? pem : `${pem}\n`)

function rootsSecret(reader: ProxyReader): Secret {
  const inline_string = reader.read('roots', {}).map(withNewline).join('')
  return { name: ROOTS_SECRET, validation_context: { trusted_ca: { inline_string } } }
}

function leafSecret(
  reader: ProxyReader,
  { name, ...request }: { name: string } & ProxyQueries['leaf']['args'],
): Secret {
  const leaf = reader.read('leaf', request)
  return certificateSecret(name, leaf.CertPEM, leaf.PrivateKeyPEM)
}

export function certificateSecret(name: string, certificate: string, privateKey: string): Secret {
  return {
    name,
    tls_certificate: {
      certificate_chain: { inline_string: withNewline(certificate) },
      private_key: { inline_string: withNewline(privateKey) },
    },
  }
}

type SecretFiles = { certificate: string; privateKey: string } | { ca: string }

/** Adds a secret in files on the proxy's host. Envoy reads them again when a file is moved into their directory. */
export function addFileSecret(config: ProxyConfig, name: string, files: SecretFiles): void {
  config.secrets.set(name, derivation(fileSecret, { name, files }))
}

function fileSecret(_reader: ProxyReader, { name, files }: { name: string; files: SecretFiles }): Secret {
  if ('ca' in files) return { name, validation_context: { trusted_ca: { filename: files.ca } } }
  const { certificate, privateKey } = files
  return {
    name,
    tls_certificate: { certificate_chain: { filename: certificate }, private_key: { filename: privateKey } },
  }
}

/** The TLS settings of the `mesh` entry and of gateway listeners. */
export interface TlsVersions {
  TLSMinVersion: string
  TLSMaxVersion: string
  CipherSuites: readonly string[] | null
  ECDHCurves?: readonly string[] | null
}

const VERSIONS = ['TLSv1_0', 'TLSv1_1', 'TLSv1_2', 'TLSv1_3'] as const

/** Undefined if the settings leave everything at Envoy's defaults. */
export function tlsParameters(settings: TlsVersions | null | undefined): TlsParameters | undefined {
  if (!settings) return undefined
  const min = VERSIONS.find((version) => version === settings.TLSMinVersion)
  // As a client, Envoy stops at TLS 1.2 by default, which would leave no version to negotiate. TLS 1.2 also
  // lacks ML-KEM, and fails unless the groups include the curve of the certificate's key.
  const needsLatest = min === 'TLSv1_3' || Boolean(settings.ECDHCurves?.length)
  const max = VERSIONS.find((version) => version === settings.TLSMaxVersion) ?? (needsLatest ? 'TLSv1_3' : undefined)
  const parameters: TlsParameters = {
    ...(min && { tls_minimum_protocol_version: min }),
    ...(max && { tls_maximum_protocol_version: max }),
    ...listField('cipher_suites', (settings.CipherSuites ?? []).map(openSslName)),
    ...listField('ecdh_curves', [...(settings.ECDHCurves ?? [])]),
  }
  return Object.keys(parameters).length === 0 ? undefined : parameters
}

/** Converts a cipher suite's IANA name, such as `TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA`, to `ECDHE-RSA-AES128-SHA`. */
function openSslName(suite: string): string {
  return suite
    .replace(/^TLS_(RSA_)?|WITH_|CBC_/g, '')
    .replace('AES_', 'AES')
    .replace('POLY1305_SHA256', 'POLY1305')
    .replaceAll('_', '-')
}

function meshParameters(reader: CatalogReader, direction: 'Incoming' | 'Outgoing'): TlsParameters | null {
  return tlsParameters(reader.read('meshConfig', {})?.TLS?.[direction]) ?? null
}

/** Whether the `mesh` entry has an unknown field that may restrict the connections of this direction. */
function isClosed(reader: CatalogReader, direction: 'Incoming' | 'Outgoing'): boolean {
  const mesh = reader.read('meshConfig', {})
  const other = direction === 'Incoming' ? '.Outgoing' : '.Incoming'
  const unknown = mesh && restrictingPaths(laterParts(mesh)).find((path) => !path.includes(other))
  if (unknown) reader.warn(`refusing ${direction.toLowerCase()} mesh connections: ${unknownReason(unknown)} of "mesh"`)
  return Boolean(unknown)
}

/** Accepts the certificates with one of these SPIFFE IDs. */
function validation(identities: readonly string[], roots: string): CommonTlsContext {
  // Envoy accepts any certificate if the list is empty.
  const accepted = identities.length > 0 ? identities.flatMap(spellingsOf) : ['spiffe://none.invalid']
  return {
    combined_validation_context: {
      default_validation_context: {
        match_typed_subject_alt_names: accepted.map((exact) => ({ san_type: 'URI', matcher: { exact } })),
      },
      validation_context_sds_secret_config: secretRef(roots),
    },
  }
}

/** Envoy shares a secret's subscription only between equal sources, so the source has no settings. */
export const secretRef = (name: string) => ({ name, sds_config: adsSource() })

function commonContext(reader: CatalogReader, direction: 'Incoming' | 'Outgoing', leaf: string): CommonTlsContext {
  const tls_params = reader.derive(meshParameters, direction)
  return { ...(tls_params && { tls_params }), tls_certificate_sds_secret_configs: [secretRef(leaf)] }
}

/** Envoy rejects a cluster with a longer SNI, and then every route configuration that refers to that cluster. */
const SNI_BYTES_MAX = 255

export function sniField(sni: string): { sni?: string } {
  return sni !== '' && new TextEncoder().encode(sni).length <= SNI_BYTES_MAX ? { sni } : {}
}

/** Mutual TLS to a service, which must present one of the SPIFFE IDs. */
export function upstreamTls(
  reader: CatalogReader,
  sni: string,
  identities: readonly string[],
  roots = ROOTS_SECRET,
): TransportSocket {
  return {
    name: 'tls',
    typed_config: {
      '@type': 'type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext',
      ...sniField(sni),
      common_tls_context: {
        ...commonContext(reader, 'Outgoing', LEAF_SECRET),
        ...validation(reader.derive(isClosed, 'Outgoing' as const) ? [] : identities, roots),
      },
    },
  }
}

/** Mutual TLS for connections from the mesh. `protocol` selects ALPN. */
export function downstreamTls(
  reader: CatalogReader,
  protocol: string,
  leaf = LEAF_SECRET,
  roots = ROOTS_SECRET,
): TransportSocket {
  return {
    name: 'tls',
    typed_config: {
      '@type': 'type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext',
      require_client_certificate: true,
      common_tls_context: {
        ...commonContext(reader, 'Incoming', leaf),
        ...(reader.derive(isClosed, 'Incoming' as const)
          ? validation([], roots)
          : { validation_context_sds_secret_config: secretRef(roots) }),
        ...listField('alpn_protocols', alpnProtocols(protocol)),
      },
    },
  }
}

export function alpnProtocols(protocol: string): string[] {
  if (isHttp2(protocol)) return ['h2', 'http/1.1']
  return protocol === 'http' ? ['http/1.1'] : []
}
