/**
 * Flags shared by all commands that talk to an agent. A flag overrides its environment variable. client.ts creates the
 * API client from them.
 */
import type { Flag } from './command-types.ts'

/** Agent address, TLS settings and credentials. */
export const CLIENT_FLAGS = [
  {
    name: 'ca-file',
    kind: 'string',
    valueName: 'value',
    help: 'CA certificate file used to verify the agent over HTTPS. Environment variable: CONSUL_CACERT.',
  },
  {
    name: 'ca-path',
    kind: 'string',
    valueName: 'value',
    help: 'Directory of CA certificates used to verify the agent over HTTPS. Environment variable: CONSUL_CAPATH.',
  },
  {
    name: 'client-cert',
    kind: 'string',
    valueName: 'value',
    help: 'Client certificate file, for agents that require mutual TLS. Environment variable: CONSUL_CLIENT_CERT.',
  },
  {
    name: 'client-key',
    kind: 'string',
    valueName: 'value',
    help: 'Private key file for the client certificate. Environment variable: CONSUL_CLIENT_KEY.',
  },
  {
    name: 'http-addr',
    kind: 'string',
    valueName: 'address',
    help: 'HTTP API address of the agent: host:port with an optional http:// or https:// prefix, or unix:// followed by a socket path. Defaults to http://127.0.0.1:8500. Environment variable: CONSUL_HTTP_ADDR. Setting CONSUL_HTTP_SSL=true also enables HTTPS.',
  },
  {
    name: 'tls-server-name',
    kind: 'string',
    valueName: 'value',
    help: "Server name to verify the agent's certificate against, instead of the host name in its address. Environment variable: CONSUL_TLS_SERVER_NAME.",
  },
  {
    name: 'token',
    kind: 'string',
    valueName: 'value',
    help: 'ACL token to send with requests. If not set, the agent applies its default token. Environment variable: CONSUL_HTTP_TOKEN.',
  },
  {
    name: 'token-file',
    kind: 'string',
    valueName: 'value',
    help: 'File to read the ACL token from. Takes precedence over -token and CONSUL_HTTP_TOKEN. Environment variable: CONSUL_HTTP_TOKEN_FILE.',
  },
] as const satisfies readonly Flag[]

/** Datacenter and consistency mode. */
export const SERVER_FLAGS = [
  {
    name: 'datacenter',
    kind: 'string',
    valueName: 'value',
    help: "Datacenter to send the request to. Defaults to the agent's datacenter.",
  },
  {
    name: 'stale',
    kind: 'bool',
    numbers: 'strconv',
    help: 'Let any server serve reads, not only the leader. This is faster, but the result may be out of date. Writes ignore this flag.',
  },
] as const satisfies readonly Flag[]

export const NAMESPACE_FLAG = {
  name: 'namespace',
  kind: 'string',
  valueName: 'default',
  help: 'Namespace of the request. Only Consul Enterprise has namespaces; other agents reject it. Environment variable: CONSUL_NAMESPACE.',
} as const satisfies Flag

export const PARTITION_FLAG = {
  name: 'partition',
  kind: 'string',
  valueName: 'value',
  help: 'Admin partition of the request. Only Consul Enterprise has partitions; other agents reject it. Environment variable: CONSUL_PARTITION.',
} as const satisfies Flag

/** Client, server, namespace and partition flags. */
export const ALL_HTTP_FLAGS = [...CLIENT_FLAGS, ...SERVER_FLAGS, NAMESPACE_FLAG, PARTITION_FLAG] as const

/** Flags that help lists under "HTTP API Options". */
export const HTTP_FLAG_NAMES: ReadonlySet<string> = new Set(
  [...CLIENT_FLAGS, ...SERVER_FLAGS].map((flag): string => flag.name),
)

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
