/** Finds the address at which Envoy reaches the agent's xDS server, and the CA that verifies it. */

import { lookup } from 'node:dns/promises'
import type { Consul } from '../../api/index.ts'
import { messageOf } from '../../base/message-of.ts'
import { socketPath, splitHostPort } from '../../base/net/host-port.ts'
import { withLineFeeds } from '../../base/text/pem.ts'
import { readFolder, readText } from '../../client/credentials.ts'
import type { BootstrapOptions, HostPort } from '../../core/xds/bootstrap/options.ts'
import type { Io } from '../command.ts'
import { errorOfResponse } from '../response-error.ts'
import type { EnvoyFlags } from './flags.ts'

const DEFAULT_ADDRESS = 'localhost:8502'
const NO_CA = 'pass -grpc-ca-file or set CONSUL_GRPC_CACERT'

export async function xdsAddress(
  consul: Consul,
  flags: EnvoyFlags,
  io: Io,
): Promise<Pick<BootstrapOptions, 'agent' | 'agentCa'>> {
  const grpcCa = { file: flags['grpc-ca-file'], path: flags['grpc-ca-path'] }
  const file = grpcCa.file || (grpcCa.path ? '' : flags['ca-file'] || io.env.CONSUL_CACERT)
  const folder = grpcCa.path || flags['ca-path'] || io.env.CONSUL_CAPATH
  const readCa = () => {
    const certificates = file ? [readText(file, 'Error loading CA File')] : folder ? readFolder(folder) : []
    if (certificates.length === 0) throw new Error(`No CA certificate to verify the agent's gRPC port with: ${NO_CA}`)
    return certificates.map((pem) => `${withLineFeeds(pem).trimEnd()}\n`).join('')
  }

  const address = flags['grpc-addr'] || (await discover(consul, Boolean(file || folder), io))
  const path = socketPath(address)
  // An address of a socket has no scheme for TLS, so a CA for gRPC selects it.
  if (path !== undefined) return { agent: { path }, agentCa: grpcCa.file || grpcCa.path ? readCa() : undefined }
  return {
    agent: await resolveAddress('-grpc-addr', address.replace(/^https?:\/\//i, '')),
    agentCa: /^https:/i.test(address) ? readCa() : undefined,
  }
}

/** Asks the agent for its ports, which needs `agent:read`. TLS is preferred if Envoy can verify it. */
async function discover(consul: Consul, hasCa: boolean, io: Io): Promise<string> {
  let self: Record<string, Record<string, unknown> | undefined>
  try {
    self = await consul.agent.self()
  } catch (error) {
    if (errorOfResponse(error)?.code !== 'permission-denied')
      throw new Error(`Error looking up xDS port: ${messageOf(error)}`)
    io.err(`-grpc-addr not provided and unable to discover a gRPC address for xDS. Defaulting to ${DEFAULT_ADDRESS}`)
    return DEFAULT_ADDRESS
  }
  // Agents before Consul 1.14 report one port.
  const ports = (self.xDS?.Ports ?? { Plaintext: self.DebugConfig?.GRPCPort }) as { Plaintext?: number; TLS?: number }
  const { Plaintext = -1, TLS = -1 } = ports
  if (TLS > 0 && hasCa) return `https://localhost:${TLS}`
  if (Plaintext > 0) return `localhost:${Plaintext}`
  if (TLS > 0) throw new Error(`The agent serves xDS only over TLS, on port ${TLS}: ${NO_CA}`)
  throw new Error('Error looking up xDS port: agent has grpc disabled. Set ports.grpc or ports.grpc_tls on it')
}

/** Envoy's static addresses must be IP addresses. IPv4 is preferred, since agents listen on 127.0.0.1 by default. */
export async function resolveAddress(flag: string, text: string): Promise<HostPort> {
  try {
    const { host, port } = splitHostPort(text)
    if (host === '') throw new Error(`address ${text}: missing host`)
    return { host: (await lookup(host, { order: 'ipv4first' })).address, port }
  } catch (error) {
    throw new Error(`Invalid ${flag}: ${messageOf(error)}`)
  }
}
