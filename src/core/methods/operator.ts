/**
 * What operators may change through the log is here; what only the leader knows (Raft's members, their health) it
 * answers itself (agent/dispatch/operator.ts). Source: Consul's agent/consul/operator_*_endpoint.go.
 */

import { serviceUsage } from '../store/catalog/usage.ts'
import { demand } from './refuse.ts'
import { type MethodTable, sliced } from './table.ts'

export const operatorMethods = {
  'Operator.RaftGetConfiguration': { kind: 'act' },
  'Operator.RaftRemovePeerByAddress': { kind: 'act' },
  'Operator.RaftRemovePeerByID': { kind: 'act' },
  'Operator.AutopilotGetConfiguration': { kind: 'act' },
  'Operator.AutopilotSetConfiguration': {
    kind: 'write',
    refusal: 'raft apply failed: ',
    propose(_txn, args, can) {
      demand(can, 'operator', 'write', '')
      return { command: { type: 'Autopilot', body: args } }
    },
    // Only a conditional change tells whether it was made.
    reply: (result) => result.kind === 'bool' && result.value,
  },
  'Operator.ServerHealth': { kind: 'act' },
  'Operator.AutopilotState': { kind: 'act' },
  'Operator.TransferLeader': { kind: 'act' },
  // Of this datacenter; the others are asked by the dispatcher.
  'Operator.Usage': sliced<'Operator.Usage'>(function* (txn, args, can) {
    demand(can, 'operator', 'read', '')
    const { index, usage } = yield* serviceUsage(txn)
    return { Index: index, Usage: { [args.Datacenter ?? '']: usage } }
  }),
} satisfies Partial<MethodTable>
