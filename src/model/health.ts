/** Health checks: their rows. What may be asked of them: health-methods.ts. */
import type { Nanos } from '../base/units.ts'
import type { WithOthers } from './fields.ts'
import type { Imported, RaftIndex } from './query.ts'

export type CheckStatus = 'passing' | 'warning' | 'critical'

/** How the check is run, kept with it for those who read the catalog. */
export interface HealthCheckDefinition {
  HTTP: string
  TLSSkipVerify: boolean
  Header: Record<string, string[]> | null
  Method: string
  Body: string
  TCP: string
  Interval: Nanos
  OutputMaxSize: number
  Timeout: Nanos
  DeregisterCriticalServiceAfter: Nanos
  ScriptArgs: string[] | null
  DockerContainerID: string
  Shell: string
  GRPC: string
  GRPCUseTLS: boolean
  AliasNode: string
  AliasService: string
  TTL: Nanos
  /** "host:port" that gets a datagram. */
  UDP?: string
  /** "host:port" that gets an HTTP/2 ping. */
  H2PING?: string
  H2PingUseTLS?: boolean
  /** Name of a service of the operating system. */
  OSService?: string
  TCPUseTLS?: boolean
  /** The name that the certificate must carry; "" for the host of the target. */
  TLSServerName?: string
  /** An HTTP answer that points elsewhere is the answer. */
  DisableRedirects?: boolean
}

/** Of a check that nobody runs. Shared, so never changed. */
export const NO_DEFINITION: HealthCheckDefinition = Object.freeze({
  HTTP: '',
  TLSSkipVerify: false,
  Header: null,
  Method: '',
  Body: '',
  TCP: '',
  Interval: 0,
  OutputMaxSize: 0,
  Timeout: 0,
  DeregisterCriticalServiceAfter: 0,
  ScriptArgs: null,
  DockerContainerID: '',
  Shell: '',
  GRPC: '',
  GRPCUseTLS: false,
  AliasNode: '',
  AliasService: '',
  TTL: 0,
})

export interface HealthCheck extends RaftIndex, Imported, WithOthers {
  Node: string
  CheckID: string
  Name: string
  /** Any text is kept; the three of `CheckStatus` mean something. */
  Status: string
  Notes: string
  Output: string
  /** "" for a check of the node itself. */
  ServiceID: string
  ServiceName: string
  ServiceTags: string[] | null
  Type: string
  Definition: HealthCheckDefinition
  /** As the agent that runs it tells them: durations as Go writes them. */
  Interval?: string
  Timeout?: string
  /** Where a proxy lets the agent through to what is checked. */
  ExposedPort?: number
}

/** A check of which nothing was said. Shared, so never changed. */
export const NO_CHECK: HealthCheck = Object.freeze({
  Node: '',
  CheckID: '',
  Name: '',
  Status: '',
  Notes: '',
  Output: '',
  ServiceID: '',
  ServiceName: '',
  ServiceTags: null,
  Type: '',
  Definition: NO_DEFINITION,
  CreateIndex: 0,
  ModifyIndex: 0,
})

/** Check id of the leader's own judgement of a member, by gossip. */
export const SERF_HEALTH = 'serfHealth'
export const NODE_MAINTENANCE = '_node_maintenance'
export const SERVICE_MAINTENANCE_PREFIX = '_service_maintenance:'

/** The ID of the check at this position among those defined with a service: its own, or else a default. */
export function serviceCheckId(serviceId: string, own: string, position: number, count: number): string {
  return own || `service:${serviceId}${count > 1 ? `:${position + 1}` : ''}`
}
