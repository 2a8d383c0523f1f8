/**
 * Defines what flag values and positional arguments complete to. Anything not listed is free text and has no
 * candidates.
 */
import { POLICY_TEMPLATES } from '../../model/acl/templates.ts'

/** Kinds of names that are fetched from the agent. */
export type AgentNameKind =
  'keys' | 'nodes' | 'services' | 'datacenters' | 'policies' | 'roles' | 'auth-methods' | 'sessions'

export type Subject =
  { from: 'words'; words: readonly string[] } | { from: 'files' } | { from: 'agent'; what: AgentNameKind }

const words = (...list: string[]): Subject => ({ from: 'words', words: list })
const files: Subject = { from: 'files' }
const agent = (what: AgentNameKind): Subject => ({ from: 'agent', what })

const LOG_LEVELS = words('trace', 'debug', 'info', 'warn', 'error')
const OUTPUT_FORMATS = words('pretty', 'json')
const TEMPLATES = words(...POLICY_TEMPLATES.keys())
const CONFIG_KINDS = words(
  'api-gateway',
  'control-plane-request-limit',
  'exported-services',
  'http-route',
  'ingress-gateway',
  'inline-certificate',
  'file-system-certificate',
  'jwt-provider',
  'mesh',
  'proxy-defaults',
  'sameness-group',
  'service-defaults',
  'service-intentions',
  'service-resolver',
  'service-router',
  'service-splitter',
  'tcp-route',
  'terminating-gateway',
)

/** Completions of flag values, by flag name. A key of the form `COMMAND -NAME` takes precedence over plain `NAME`. */
const FLAGS: Readonly<Record<string, Subject>> = {
  datacenter: agent('datacenters'),
  'join-wan': words(),
  'log-level': LOG_LEVELS,
  'ca-file': files,
  'ca-path': files,
  'client-cert': files,
  'client-key': files,
  'token-file': files,
  'config-file': files,
  'config-dir': files,
  'data-dir': files,
  'local-path': files,
  'local-scratch-path': files,
  'log-file': files,
  'pid-file': files,
  'ui-dir': files,
  'bearer-token-file': files,
  'token-sink-file': files,
  'envoy-binary': files,
  'admin-access-log-path': files,
  'grpc-ca-file': files,
  'grpc-ca-path': files,
  'prometheus-ca-file': files,
  'prometheus-ca-path': files,
  'prometheus-cert-file': files,
  'prometheus-key-file': files,
  netns: files,
  filename: files,
  output: files,
  ca: files,
  key: files,
  service: agent('services'),
  node: agent('nodes'),
  'node-name': agent('nodes'),
  near: agent('nodes'),
  'policy-name': agent('policies'),
  'role-name': agent('roles'),
  method: agent('auth-methods'),
  format: OUTPUT_FORMATS,
  'config-format': words('hcl', 'json'),
  'bind-type': words('node', 'policy', 'role', 'service', 'templated-policy'),
  'templated-policy': TEMPLATES,
  'append-templated-policy': TEMPLATES,
  'replace-templated-policy': TEMPLATES,
  'templated-policy-file': files,
  'encryption-key-file': files,
  'login-bearer-token-file': files,
  'aws-web-identity-token-file': files,
  'append-templated-policy-file': files,
  'replace-templated-policy-file': files,
  'acl templated-policy read -name': TEMPLATES,
  'acl templated-policy preview -name': TEMPLATES,
  'acl templated-policy preview -file': files,
  'catalog renew -status': words('passing', 'warning', 'critical'),
  'config list -kind': CONFIG_KINDS,
  'config read -kind': CONFIG_KINDS,
  'config delete -kind': CONFIG_KINDS,
  'connect envoy -gateway': words('api', 'ingress', 'mesh', 'terminating'),
  'operator top -group-by': words('accessor', 'address', 'method', 'node'),
  'operator top -sort': words('time', 'requests', 'bytes', 'watches'),
  'services register -kind': words(
    'api-gateway',
    'connect-proxy',
    'ingress-gateway',
    'mesh-gateway',
    'terminating-gateway',
  ),
  'session list -prefix': agent('keys'),
  'session read -prefix': agent('keys'),
  'tls cert create -node': words(),
  'wait -key': agent('keys'),
  'watch -type': words('key', 'keyprefix', 'services', 'nodes', 'service', 'checks', 'event'),
  'watch -key': agent('keys'),
  'watch -prefix': agent('keys'),
  'watch -state': words('any', 'critical', 'passing', 'warning'),
  'debug -capture': words('agent', 'cluster', 'host', 'logs', 'members', 'metrics', 'pprof'),
  'acl policy read -name': agent('policies'),
  'acl policy delete -name': agent('policies'),
  'acl role read -name': agent('roles'),
  'acl role delete -name': agent('roles'),
  'acl auth-method read -name': agent('auth-methods'),
  'acl auth-method update -name': agent('auth-methods'),
  'acl auth-method delete -name': agent('auth-methods'),
}

/**
 * Completions of positional arguments, by command name, in argument order. The last entry applies to all further
 * arguments.
 */
const ARGUMENTS: Readonly<Record<string, readonly Subject[]>> = {
  'kv get': [agent('keys')],
  'kv put': [agent('keys'), words()],
  'kv delete': [agent('keys')],
  'kv export': [agent('keys')],
  'kv history': [agent('keys')],
  'kv diff': [agent('keys')],
  'kv restore': [agent('keys')],
  'kv purge': [agent('keys')],
  'kv replicate': [agent('keys')],
  'kv retention': [agent('keys')],
  lock: [agent('keys'), words()],
  'force-leave': [agent('nodes')],
  rtt: [agent('nodes')],
  'config write': [files],
  'services failover': [agent('services'), words()],
  'services list': [agent('services'), words()],
  'services register': [files],
  'services deregister': [files],
  'session read': [agent('sessions'), words()],
  'session destroy': [agent('sessions'), words()],
  'snapshot decrypt': [files, files],
  'snapshot inspect': [files],
  'snapshot restore': [files],
  'snapshot save': [files],
  validate: [files],
  'intention create': [agent('services')],
  'intention check': [agent('services')],
  'intention delete': [agent('services')],
  'intention get': [agent('services')],
  'intention match': [agent('services')],
  'acl set-agent-token': [
    words('agent', 'config_file_service_registration', 'default', 'dns', 'recovery', 'replication'),
    words(),
  ],
}

export function ofFlag(command: string, flag: string): Subject | undefined {
  return FLAGS[`${command} -${flag}`] ?? FLAGS[flag]
}

/** @param position zero-based position of the argument */
export function ofArgument(command: string, position: number): Subject | undefined {
  return ARGUMENTS[command]?.at(Math.min(position, ARGUMENTS[command].length - 1))
}
