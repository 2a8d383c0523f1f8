/** Types of the `Status` RPC methods. */
import type { Index, Term } from '../../base/units.ts'
import type { QueryOptions, ToDatacenter } from '../query.ts'

/** Stats that autopilot fetches from each server to determine its health. */
export interface ServerStats {
  /** A Go duration; "0" on the leader, "never" if no leader has contacted the server. */
  LastContact: string
  LastTerm: Term
  LastIndex: Index
  /** Proconsul only: why the server cannot write its Raft log. */
  DiskError?: string | undefined
}

export interface StatusMethods {
  'Status.Ping': { args: Record<string, never>; reply: Record<string, never> }
  /** `ip:port` of the leader's RPC address, or "". */
  'Status.Leader': { args: QueryOptions & ToDatacenter; reply: string }
  /** Addresses of all servers in the Raft configuration. */
  'Status.Peers': { args: QueryOptions & ToDatacenter; reply: string[] }
  'Status.RaftStats': { args: Record<string, never>; reply: ServerStats }
}
