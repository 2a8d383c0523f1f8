/** Status RPC methods. They report on the server and its cluster and do not use the replicated state. */
import type { MethodTable } from '../table.ts'

export const statusMethods = {
  'Status.Ping': { kind: 'handler' },
  'Status.Leader': { kind: 'handler' },
  'Status.Peers': { kind: 'handler' },
  'Status.RaftStats': { kind: 'handler' },
} satisfies Partial<MethodTable>
