/** The configuration that `consul cluster init` and `join` write: its settings, and their text in HCL. */
import { join } from 'node:path'
import { AGENT_FILE, CA_FILE } from '../../agent/config/blocks/enrollment.ts'
import { nodeTokenSecret } from '../../agent/enrollment/secrets.ts'
import type { NodeClaim, NodeRole } from '../../model/cluster/enrollment.ts'
import type { ConfigDirectory } from './config-directory.ts'

/** Values by dotted key. */
export type Draft = Record<string, string | number | boolean | readonly string[]>

export const HTTPS_PORT = 8501
const GRPC_PORT = 8502
const GRPC_TLS_PORT = 8503

/** What makes the cluster secure. An existing file must not contradict it. */
export function requiredSettings(role: NodeRole): Draft {
  const shared = {
    server: role === 'server',
    'acl.enabled': true,
    'acl.default_policy': 'deny',
    'tls.defaults.verify_outgoing': true,
    'tls.internal_rpc.verify_server_hostname': true,
  }
  return role === 'server'
    ? { ...shared, 'tls.internal_rpc.verify_incoming': true, 'auto_encrypt.allow_tls': true }
    : { ...shared, 'auto_encrypt.tls': true }
}

/** The files and the agent token. They replace those of a machine that had its own. */
export function credentialSettings(directory: string, claim: NodeClaim, existing: ConfigDirectory): Draft {
  const pair = join(directory, AGENT_FILE)
  const files = {
    ca_file: join(directory, CA_FILE),
    ...(claim.Role === 'server' && { cert_file: pair, key_file: pair }),
  }
  const draft: Draft = { 'acl.tokens.agent': nodeTokenSecret('agent', claim) }
  for (const [field, path] of Object.entries(files)) {
    draft[`tls.defaults.${field}`] = path
    if (existing.mentions(`tls.internal_rpc.${field}`)) draft[`tls.internal_rpc.${field}`] = path
  }
  return draft
}

/** A server serves HTTPS to the network. Plain HTTP and DNS stay on loopback. */
export function serverListeners(bind: string | undefined): Draft {
  const https = bind === undefined || bind === '0.0.0.0' ? '0.0.0.0' : [...new Set(['127.0.0.1', bind])].join(' ')
  return { 'addresses.https': https, 'ports.https': HTTPS_PORT, 'ui_config.enabled': true }
}

/** A client agent serves its Envoy proxies on loopback, unless the operator has decided about gRPC. */
export function grpcListeners(role: NodeRole, existing: ConfigDirectory): Draft {
  // Beside a certificate, a plaintext port is valid only if the TLS port is named too.
  if (role === 'server') return Number(existing.get('ports.grpc')) > 0 ? { 'ports.grpc_tls': GRPC_TLS_PORT } : {}
  const certificateKeys = ['tls.defaults.cert_file', 'tls.grpc.cert_file', 'tls.grpc.use_auto_cert']
  const isTaken = Object.values(existing.get('ports') ?? {}).includes(GRPC_PORT)
  const isDecided = existing.isSet('ports.grpc') || Number(existing.get('ports.grpc_tls')) > 0
  if (isTaken || isDecided) return {}
  return {
    'addresses.grpc': '127.0.0.1',
    'ports.grpc': GRPC_PORT,
    ...(certificateKeys.some((key) => existing.isSet(key)) && { 'ports.grpc_tls': -1 }),
  }
}

export function hclOf(draft: Draft, indent = ''): string {
  const keys = Object.keys(draft)
  const own = keys.filter((key) => !key.includes('.'))
  const width = own.reduce((longest, key) => Math.max(longest, key.length), 0)
  const values = own.map(
    (key) => `${indent}${key.padEnd(width)} = ${JSON.stringify(draft[key]).replaceAll('","', '", "')}\n`,
  )
  const names = new Set(keys.filter((key) => key.includes('.')).map((key) => key.split('.')[0]!))
  const blocks = [...names].map((name) => {
    const inner = Object.entries(draft).filter(([key]) => key.startsWith(`${name}.`))
    const block = Object.fromEntries(inner.map(([key, value]) => [key.slice(name.length + 1), value]))
    return `${indent === '' ? '\n' : ''}${indent}${name} {\n${hclOf(block, `${indent}  `)}${indent}}\n`
  })
  return values.join('') + blocks.join('')
}
