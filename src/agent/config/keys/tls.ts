/** Configuration keys: TLS, auto-encrypt and auto-config. */
import { boolean, type ConfigKey, duration, type KeyOptions, string, stringList, stringMap } from './key.ts'

const CONNECTIONS = { defaults: 'all connections', internal_rpc: 'RPC and Raft', https: 'HTTPS', grpc: 'gRPC' }

/**
 * The keys of one block under `tls`. Every block accepts the same fields when decoded, although validation
 * (../blocks/tls.ts) allows some only in certain blocks.
 */
function blockKeys(block: keyof typeof CONNECTIONS): ConfigKey<'tls'>[] {
  const scope = CONNECTIONS[block]
  const key = (field: string) => `tls.${block}.${field}`
  const active: KeyOptions<'tls', never> = { reload: 'tls' }
  const inherited = (field: string) =>
    block === 'defaults' ? active : { ...active, defaultText: `\`tls.defaults.${field}\`` }
  const misplaced = (field: string, valid: string) =>
    boolean(key(field), `Not valid in this block: use \`tls.${valid}.${field}\`.`, {
      inactive: 'rejected',
    })
  return [
    string(key('ca_file'), `PEM file with the trusted CA certificates for ${scope}.`, inherited('ca_file')),
    string(
      key('ca_path'),
      `Directory of trusted CA certificates for ${scope}; used without \`ca_file\`.`,
      inherited('ca_path'),
    ),
    string(key('cert_file'), `PEM file with the agent's certificate chain for ${scope}.`, inherited('cert_file')),
    string(key('key_file'), `PEM file with the agent's private key for ${scope}.`, inherited('key_file')),
    string(key('tls_min_version'), `Minimum TLS version for ${scope}: \`TLSv1_0\` to \`TLSv1_3\`, or \`TLS_AUTO\`.`, {
      ...inherited('tls_min_version'),
      ...(block === 'defaults' && { default: 'TLSv1_2' }),
    }),
    string(
      key('tls_cipher_suites'),
      `Comma-separated cipher suites for ${scope}, up to TLS 1.2.`,
      inherited('tls_cipher_suites'),
    ),
    boolean(
      key('verify_incoming'),
      `Requires a client certificate from a trusted CA for ${scope}.`,
      inherited('verify_incoming'),
    ),
    block === 'grpc'
      ? misplaced('verify_outgoing', 'internal_rpc')
      : block === 'https'
        ? boolean(key('verify_outgoing'), 'Verifies the certificates of HTTPS servers that the agent connects to.', {
            inactive: 'ignored',
          })
        : boolean(
            key('verify_outgoing'),
            "Requires TLS for outgoing RPC and Raft, and verifies the server's certificate.",
            inherited('verify_outgoing'),
          ),
    string(
      key('tls_ecdh_curves'),
      `Comma-separated key exchange groups for ${scope}: \`X25519MLKEM768\`, \`X25519\`, \`P-256\`, \`P-384\`, \`P-521\`.`,
      inherited('tls_ecdh_curves'),
    ),
    block === 'internal_rpc' || block === 'defaults'
      ? boolean(
          key('verify_server_hostname'),
          'Requires server certificates to name `server.DATACENTER.DOMAIN`; implies `verify_outgoing`.',
          inherited('verify_server_hostname'),
        )
      : misplaced('verify_server_hostname', 'internal_rpc'),
    block === 'grpc'
      ? boolean(
          key('use_auto_cert'),
          'Declares that gRPC uses the auto-encrypt or auto-config certificate, which is the fallback without `cert_file` in any case.',
          active,
        )
      : misplaced('use_auto_cert', 'grpc'),
  ]
}

export const TLS_KEYS = [
  ...(['defaults', 'internal_rpc', 'https', 'grpc'] as const).flatMap(blockKeys),
  boolean('enable_agent_tls_for_checks', "Checks over TLS present the agent's certificate and trust its CAs.", {
    reload: 'tls',
  }),
  string(
    'server_name',
    'Server name that checks expect with `enable_agent_tls_for_checks`, unless they set their own.',
    { defaultText: '`node_name`', reload: 'tls' },
  ),
  stringList('auto_encrypt.dns_san', "Additional DNS names to request in the client's certificate."),
  stringList('auto_encrypt.ip_san', "Additional IP addresses to request in the client's certificate."),
  boolean('auto_encrypt.tls', "Obtains this client's TLS certificate from the servers."),
  boolean('auto_encrypt.allow_tls', 'Lets this server sign certificates for auto-encrypt clients.'),
  stringList(
    'auto_config.server_addresses',
    'Servers from which the client requests its configuration. Accepts cloud auto-join.',
  ),
  stringList('auto_config.dns_sans', "Additional DNS names to request in the client's certificate."),
  stringList('auto_config.ip_sans', "Additional IP addresses to request in the client's certificate."),
  stringList(
    'auto_config.authorization.static.claim_assertions',
    'Filter expressions that the mapped claims must satisfy; may refer to the requested node name.',
  ),
  stringList('auto_config.authorization.static.jwt_supported_algs', 'Accepted JWT signing algorithms.'),
  stringList(
    'auto_config.authorization.static.bound_audiences',
    'Audiences of which the `aud` claim must contain one.',
  ),
  stringMap('auto_config.authorization.static.claim_mappings', 'Maps claims to the `value.NAME` fields of assertions.'),
  stringMap(
    'auto_config.authorization.static.list_claim_mappings',
    'Maps list claims to the `list.NAME` fields of assertions.',
  ),
  stringList(
    'auto_config.authorization.static.jwt_validation_pub_keys',
    "PEM public keys that verify the JWT's signature.",
  ),
  boolean(
    'auto_config.authorization.static.allow_reuse',
    'Allows an intro token to be used more than once. Reuse is never restricted.',
    { inactive: 'ignored' },
  ),
  string(
    'auto_config.authorization.static.oidc_discovery_url',
    'OIDC issuer from which the signing keys are discovered.',
  ),
  string(
    'auto_config.authorization.static.oidc_discovery_ca_cert',
    'PEM CA certificate for connections to `oidc_discovery_url`.',
  ),
  string('auto_config.authorization.static.jwks_url', 'URL of the JWKS with the signing keys.'),
  string('auto_config.authorization.static.jwks_ca_cert', 'PEM CA certificate for connections to `jwks_url`.'),
  string('auto_config.authorization.static.bound_issuer', 'Required value of the `iss` claim.'),
  duration('auto_config.authorization.static.expiration_leeway', 'Lifetime assumed for a JWT without `exp`.', {
    defaultText: '`"150s"`',
  }),
  duration(
    'auto_config.authorization.static.not_before_leeway',
    'Time before `exp` from which a JWT without `nbf` and `iat` is valid.',
    { defaultText: '`"150s"`' },
  ),
  duration(
    'auto_config.authorization.static.clock_skew_leeway',
    "Clock skew tolerated when validating a JWT's times.",
    { defaultText: '`"60s"`' },
  ),
  boolean('auto_config.authorization.enabled', 'Lets this server respond to auto-config requests.'),
  boolean(
    'auto_config.enabled',
    "Obtains this client's certificate, gossip key, ACL token and settings from the servers.",
  ),
  string('auto_config.intro_token', 'JWT that authorizes the request. `CONSUL_INTRO_TOKEN` takes precedence.'),
  string('auto_config.intro_token_file', 'File with that JWT; used if `intro_token` is not set.'),
]
