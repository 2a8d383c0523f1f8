/** Field tables of health checks. Their RPC methods are in health-methods.ts. */
import { allSparse, drop, keep, view } from '../field-tables.ts'
import {
  alias,
  always,
  boolean,
  duration,
  goType,
  type Infer,
  integer,
  list,
  map,
  nanos,
  nonNullList,
  plainStruct,
  skipFilter,
  sparse,
  string,
  struct,
  withJsonOrder,
  zeroOf,
} from '../fields.ts'
import { RAFT_INDEX_FIELDS, TENANCY_FIELDS } from './node.ts'

export type CheckStatus = 'passing' | 'warning' | 'critical'

/** How a check is run: the fields that Consul 1.8 has. */
export const BASE_CHECK_SETTINGS = {
  HTTP: string,
  TLSSkipVerify: boolean,
  Header: map(nonNullList(string)),
  Method: string,
  Body: string,
  TCP: string,
  Interval: duration,
  OutputMaxSize: integer,
  Timeout: duration,
  DeregisterCriticalServiceAfter: duration,
  ScriptArgs: alias('args', list(string)),
  DockerContainerID: string,
  Shell: string,
  GRPC: string,
  GRPCUseTLS: boolean,
  AliasNode: string,
  AliasService: string,
  TTL: nanos,
}

/** The check settings added after Consul 1.8. Catalog rows omit them when empty. New settings go here. */
export const ADDED_CHECK_SETTINGS = {
  /** "host:port" to send a datagram to. */
  UDP: string,
  /** "host:port" to send an HTTP/2 ping to. */
  H2PING: string,
  H2PingUseTLS: boolean,
  /** The name of an operating system service. */
  OSService: string,
  TCPUseTLS: boolean,
  /** The name that the certificate must have; "" for the target's host. */
  TLSServerName: string,
  /** Do not follow HTTP redirects. */
  DisableRedirects: boolean,
}

export const healthCheckDefinition = withJsonOrder(
  plainStruct('HealthCheckDefinition', {
    ...BASE_CHECK_SETTINGS,
    ...allSparse(ADDED_CHECK_SETTINGS),
    /** With the type `session`: the check passes while a session of this name lives on its node. */
    SessionName: sparse(string),
  }),
  [
    'Interval',
    'OutputMaxSize',
    'Timeout',
    'DeregisterCriticalServiceAfter',
    'HTTP',
    'TLSServerName',
    'TLSSkipVerify',
    'Header',
    'Method',
    'Body',
    'DisableRedirects',
    'TCP',
    'TCPUseTLS',
    'UDP',
    'H2PING',
    'OSService',
    'H2PingUseTLS',
  ],
)
/** How a check is run, as the catalog stores it. */
export interface HealthCheckDefinition extends Infer<typeof healthCheckDefinition> {}

export const checkId = goType('types.CheckID', string)

export const healthCheck = struct('HealthCheck', {
  Node: always(string),
  CheckID: always(checkId),
  Name: always(string),
  /** Any string is stored; only the values of `CheckStatus` have a meaning. */
  Status: always(string),
  Notes: always(string),
  Output: always(string),
  /** "" for a node check. */
  ServiceID: always(string),
  ServiceName: always(string),
  ServiceTags: always(list(string)),
  Type: always(string),
  /** A Go duration string, reported by the agent that runs the check. */
  Interval: sparse(always(string)),
  Timeout: sparse(always(string)),
  /** The port on which a proxy exposes the check's target. */
  ExposedPort: sparse(always(integer)),
  /** Name of the peer that the check was imported from. */
  PeerName: sparse(string),
  Definition: skipFilter(healthCheckDefinition),
  ...RAFT_INDEX_FIELDS,
})
export interface HealthCheck extends Infer<typeof healthCheck> {}

/** The definition of a check that no agent runs. Frozen and shared. */
export const NO_DEFINITION: HealthCheckDefinition = zeroOf(healthCheckDefinition)
/** The empty check. Frozen and shared. */
export const NO_CHECK: HealthCheck = zeroOf(healthCheck)

/** `api.HealthCheckDefinition` of Consul's Go client, whose JSON includes empty fields. */
const apiCheckDefinition = plainStruct(
  'HealthCheckDefinition',
  view(healthCheckDefinition.fields, {
    Interval: always(duration),
    Timeout: always(duration),
    DeregisterCriticalServiceAfter: always(duration),
    HTTP: always(string),
    Header: always(BASE_CHECK_SETTINGS.Header),
    Method: always(string),
    Body: always(string),
    TLSServerName: sparse(always(string)),
    TLSSkipVerify: always(boolean),
    TCP: always(string),
    TCPUseTLS: sparse(always(boolean)),
    UDP: sparse(always(string)),
    GRPC: always(string),
    OSService: sparse(always(string)),
    GRPCUseTLS: always(boolean),
    OutputMaxSize: drop,
    ScriptArgs: drop,
    DockerContainerID: drop,
    Shell: drop,
    AliasNode: drop,
    AliasService: drop,
    TTL: drop,
    H2PING: drop,
    H2PingUseTLS: drop,
    DisableRedirects: drop,
    SessionName: keep,
  }),
)

/** `api.HealthCheck`: a check as watches and the agent's health endpoints encode it. */
export const apiHealthCheck = plainStruct(
  'HealthCheck',
  view(healthCheck.fields, {
    Node: keep,
    CheckID: keep,
    Name: keep,
    Status: keep,
    Notes: keep,
    Output: keep,
    ServiceID: keep,
    ServiceName: keep,
    ServiceTags: keep,
    Type: keep,
    Interval: drop,
    Timeout: drop,
    ...TENANCY_FIELDS,
    ExposedPort: keep,
    PeerName: keep,
    Definition: apiCheckDefinition,
    CreateIndex: keep,
    ModifyIndex: keep,
  }),
)

/** ID of the check that the leader maintains from a member's gossip status. */
export const SERF_HEALTH = 'serfHealth'
export const NODE_MAINTENANCE = '_node_maintenance'
export const SERVICE_MAINTENANCE_PREFIX = '_service_maintenance:'
/** For "", that of the node. */
export const maintenanceCheckId = (serviceId: string): string =>
  serviceId === '' ? NODE_MAINTENANCE : SERVICE_MAINTENANCE_PREFIX + serviceId

/**
 * Returns the ID of a check embedded in a service definition: `own` if set, otherwise `service:<serviceId>`, with a
 * 1-based suffix if the service has several checks.
 */
export function serviceCheckId(serviceId: string, own: string, position: number, count: number): string {
  return own || `service:${serviceId}${count > 1 ? `:${position + 1}` : ''}`
}

/** How the output of a TTL check begins once nobody has updated it in time. */
export const TTL_EXPIRED = 'TTL expired'

export function hasTtlExpired({ Status, Output }: Pick<HealthCheck, 'Status' | 'Output'>): boolean {
  return Status === 'critical' && Output.startsWith(TTL_EXPIRED)
}
