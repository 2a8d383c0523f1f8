/**
 * Flags shared by all commands that talk to an agent. A flag overrides its environment variable. client.ts creates the
 * API client from them.
 */
import type { Flag } from './command-types.ts'
import { namedFlag } from './flag-kinds.ts'

/** Agent address, TLS settings and credentials. */
export const CLIENT_FLAGS = [
  namedFlag(
    'ca-file',
    'value',
    'CA certificate file used to verify the agent over HTTPS. Environment variable: CONSUL_CACERT.',
  ),
  namedFlag(
    'ca-path',
    'value',
    'Directory of CA certificates used to verify the agent over HTTPS. Environment variable: CONSUL_CAPATH.',
  ),
  namedFlag(
    'client-cert',
    'value',
    'Client certificate file, for agents that require mutual TLS. Environment variable: CONSUL_CLIENT_CERT.',
  ),
  namedFlag(
    'client-key',
    'value',
    'Private key file for the client certificate. Environment variable: CONSUL_CLIENT_KEY.',
  ),
  namedFlag(
    'http-addr',
    'address',
    'HTTP API address of the agent: host:port with an optional http:// or https:// prefix, or unix:// followed by a socket path. Defaults to http://127.0.0.1:8500. Environment variable: CONSUL_HTTP_ADDR. Setting CONSUL_HTTP_SSL=true also enables HTTPS.',
  ),
  namedFlag(
    'tls-server-name',
    'value',
    "Server name to verify the agent's certificate against, instead of the host name in its address. Environment variable: CONSUL_TLS_SERVER_NAME.",
  ),
  namedFlag(
    'token',
    'value',
    'ACL token to send with requests. If not set, the agent applies its default token. Environment variable: CONSUL_HTTP_TOKEN.',
  ),
  namedFlag(
    'token-file',
    'value',
    'File to read the ACL token from. Takes precedence over -token and CONSUL_HTTP_TOKEN. Environment variable: CONSUL_HTTP_TOKEN_FILE.',
  ),
] as const satisfies readonly Flag[]

/** Datacenter and consistency mode. */
export const SERVER_FLAGS = [
  namedFlag('datacenter', 'value', "Datacenter to send the request to. Defaults to the agent's datacenter."),
  {
    name: 'stale',
    kind: 'bool',
    numbers: 'strconv',
    help: 'Let any server serve reads, not only the leader. This is faster, but the result may be out of date. Writes ignore this flag.',
  },
] as const satisfies readonly Flag[]

export const NAMESPACE_FLAG = namedFlag(
  'namespace',
  'default',
  'Namespace of the request. Only Consul Enterprise has namespaces; other agents reject it. Environment variable: CONSUL_NAMESPACE.',
)

export const PARTITION_FLAG = namedFlag(
  'partition',
  'value',
  'Admin partition of the request. Only Consul Enterprise has partitions; other agents reject it. Environment variable: CONSUL_PARTITION.',
)

/** Client and server flags. */
export const HTTP_FLAGS = [...CLIENT_FLAGS, ...SERVER_FLAGS] as const

/** Client, server, namespace and partition flags. */
export const ALL_HTTP_FLAGS = [...HTTP_FLAGS, NAMESPACE_FLAG, PARTITION_FLAG] as const

/** Flags that help lists under "HTTP API Options". */
export const HTTP_FLAG_NAMES: ReadonlySet<string> = new Set(HTTP_FLAGS.map((flag): string => flag.name))

/** Parsed values of these flags. Not every command defines all of them. */
export interface HttpFlagValues {
  'ca-file'?: string
  'ca-path'?: string
  'client-cert'?: string
  'client-key'?: string
  'http-addr'?: string
  'tls-server-name'?: string
  token?: string
  'token-file'?: string
  datacenter?: string
  stale?: boolean
  namespace?: string
  partition?: string
}
