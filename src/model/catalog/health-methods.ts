/** Requests and responses of the health RPC methods. */

import type { Imported, QueryMeta, QueryOptions, QuerySource, ToDatacenter } from '../query.ts'
import type { Node, NodeService, NodeSpecificRequest, ServiceSpecificRequest } from './catalog.ts'
import type { HealthCheck } from './health.ts'

export interface CheckServiceNode {
  Node: Node
  Service: NodeService
  Checks: HealthCheck[]
}

export interface ChecksInStateRequest extends QueryOptions, ToDatacenter, Imported {
  NodeMetaFilters?: Record<string, string> | null
  /** A status, or "any". */
  State: string
  Source?: QuerySource
}

export interface IndexedHealthChecks extends QueryMeta {
  HealthChecks: HealthCheck[] | null
}

export interface IndexedCheckServiceNodes extends QueryMeta {
  Nodes: CheckServiceNode[] | null
  /** Set if the lookup has failed over: the instances are those of this datacenter. */
  Datacenter?: string
  /** The result came from the streaming backend. Never sent on the wire. */
  streamed?: true
}

export interface HealthMethods {
  'Health.ChecksInState': { args: ChecksInStateRequest; reply: IndexedHealthChecks }
  'Health.NodeChecks': { args: NodeSpecificRequest; reply: IndexedHealthChecks }
  'Health.ServiceChecks': { args: ServiceSpecificRequest; reply: IndexedHealthChecks }
  'Health.ServiceNodes': { args: ServiceSpecificRequest; reply: IndexedCheckServiceNodes }
}
