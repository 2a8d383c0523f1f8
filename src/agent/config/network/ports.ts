/** The agent's ports, and the port ranges for proxies. Source: agent/config/builder.go (build). */
import type { PortRange } from '../../../model/mesh/sidecar.ts'
import { ConfigError } from '../error.ts'
import type { Reader } from '../input/reader.ts'
import type { Ports } from '../runtime.ts'

/** The ranges from which proxy ports are assigned. @throws ConfigError if a maximum is below its minimum */
export function buildPortRanges(read: Reader, problems: string[]): Record<'proxy' | 'sidecar' | 'expose', PortRange> {
  const port = (key: string) => {
    const value = read.integer(`ports.${key}`)
    if (value > 65535) problems.push(`ports.${key}: invalid port: ${value}`)
    return value
  }
  const range = (name: string) => {
    const [min, max] = [port(`${name}_min_port`), port(`${name}_max_port`)]
    if (max >= min) return { min, max }
    throw new ConfigError(`${name}_min_port must be less than ${name}_max_port. To disable, set both to zero.`)
  }
  return { proxy: range('proxy'), sidecar: range('sidecar'), expose: range('expose') }
}

/** The default gRPC TLS port of servers. */
const GRPC_TLS = 8503

/** The gRPC port of dev mode and of enrolled client agents. */
const GRPC = 8502

/**
 * The gRPC ports that the operator has not chosen: the defaults, and what enrollment writes. Several agents on one
 * machine share those, so an agent runs without one that it cannot bind.
 */
export function optionalGrpcPorts(read: Reader, ports: Ports, isDevOrEnrolled: boolean): ('grpc' | 'grpcTls')[] {
  const standard = { grpc: GRPC, grpcTls: GRPC_TLS }
  if (isDevOrEnrolled) return (['grpc', 'grpcTls'] as const).filter((key) => ports[key] === standard[key])
  return read.isSet('ports.grpc_tls') ? [] : ['grpcTls']
}

/** @throws ConfigError if a required port is disabled */
export function buildPorts(read: Reader, server: boolean, problems: string[]): Ports {
  const port = (name: string) => {
    const value = read.integer(`ports.${name}`)
    if (value > 65535) problems.push(`ports.${name}: invalid port: ${value}`)
    return value < 0 ? -1 : value
  }
  for (const name of ['server', 'serf_lan']) {
    if (port(name) < 0) throw new ConfigError(`ports.${name} cannot be disabled: every agent needs it`)
  }
  return {
    dns: port('dns'),
    http: port('http'),
    https: port('https'),
    server: port('server'),
    grpc: port('grpc'),
    grpcTls: read.isSet('ports.grpc_tls') ? port('grpc_tls') : server ? GRPC_TLS : -1,
    serfLan: port('serf_lan'),
    serfWan: port('serf_wan'),
  }
}
