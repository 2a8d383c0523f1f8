/** Status RPC methods. They report on the server and its cluster and do not use the replicated state. */
import type { MethodTable } from './table.ts'

export const statusMethods = {
  'Status.Ping': { kind: 'act' },
  'Status.Leader': { kind: 'act' },
  'Status.Peers': { kind: 'act' },
  'Status.RaftStats': { kind: 'act' },
} satisfies Partial<MethodTable>
