/** RPC methods that use gossip. Any server can handle them, and they do not touch the replicated state. */
import type { MethodTable } from '../table.ts'

export const eventMethods = {
  'Internal.EventFire': { kind: 'handler' },
  'Internal.KeyringOperation': { kind: 'handler' },
} satisfies Partial<MethodTable>
