/**
 * Operator RPC methods that read or write the replicated state. Those about Raft membership and server health are
 * handlers in agent/dispatch/handlers/operator.ts. Source: Consul's agent/consul/operator_*_endpoint.go.
 */

import { BACKUP_RECORD_KEY, parseBackupRecord, SNAPSHOT_LOCK_KEY } from '../../../model/cluster/backup.ts'
import { serviceUsage } from '../../store/catalog/usage.ts'
import { kvGet } from '../../store/kv/kv.ts'
import { systemMetadata, systemMetadataIndex } from '../../store/system-metadata.ts'
import { requirePermission } from '../errors.ts'
import type { MethodTable } from '../table.ts'
import { featureGateMethods } from './feature-gates.ts'

export const operatorMethods = {
  ...featureGateMethods,
  'Operator.RaftGetConfiguration': { kind: 'handler' },
  'Operator.RaftRemovePeerByAddress': { kind: 'handler' },
  'Operator.RaftRemovePeerByID': { kind: 'handler' },
  'Operator.AutopilotGetConfiguration': { kind: 'handler' },
  'Operator.AutopilotSetConfiguration': {
    kind: 'write',
    errorPrefix: 'raft apply failed: ',
    propose(_txn, args, authorizer) {
      requirePermission(authorizer, 'operator', 'write', '')
      return { command: { type: 'Autopilot', body: args } }
    },
    // Only a CAS update returns true.
    reply: (result) => result.kind === 'bool' && result.value,
  },
  'Operator.ServerHealth': { kind: 'handler' },
  'Operator.AutopilotState': { kind: 'handler' },
  'Operator.Federation': { kind: 'handler' },
  'Operator.Diagnose': { kind: 'handler' },
  'Operator.DismissServer': { kind: 'handler' },
  'Callers.Confirm': { kind: 'handler' },
  'Callers.List': { kind: 'handler' },
  'Callers.Merge': { kind: 'handler' },
  'Callers.NotSeen': { kind: 'handler' },
  'Callers.Report': { kind: 'handler' },
  'Operator.Denials': { kind: 'handler' },
  'Operator.Top': { kind: 'handler' },
  'Operator.RaftEntryStep': { kind: 'handler' },
  'Operator.RaftSkipEntry': { kind: 'handler' },
  'Operator.Replicas': { kind: 'handler' },
  'Operator.CompareReplicas': { kind: 'handler' },
  'Operator.RebuildReplica': { kind: 'handler' },
  'Operator.ReplicaStep': { kind: 'handler' },
  'Enrollment.Describe': { kind: 'handler' },
  'Enrollment.Join': { kind: 'handler' },
  'Enrollment.Refresh': { kind: 'handler' },
  'Operator.JoinTokenCreate': { kind: 'handler' },
  'Operator.JoinTokenList': { kind: 'handler' },
  'Operator.JoinTokenRevoke': { kind: 'handler' },
  'Operator.EnrolledNodes': { kind: 'handler' },
  'Operator.RemoveNode': { kind: 'handler' },
  'Operator.Rotate': { kind: 'handler' },
  'Operator.RotationStatus': { kind: 'handler' },
  'Operator.ConfirmNodes': { kind: 'handler' },
  'Operator.TransferLeader': { kind: 'handler' },
  'Operator.Backups': {
    kind: 'read',
    run(txn, _args, authorizer) {
      requirePermission(authorizer, 'operator', 'read', '')
      const lock = kvGet(txn, SNAPSHOT_LOCK_KEY)
      const ofAgent = parseBackupRecord(lock.Entries?.[0]?.Value)
      const isShown = ofAgent !== undefined && authorizer.allowed('key', 'read', SNAPSHOT_LOCK_KEY)
      return {
        Index: Math.max(systemMetadataIndex(txn), lock.Index),
        Servers: systemMetadata(txn, BACKUP_RECORD_KEY) ?? '',
        SnapshotAgent: isShown ? JSON.stringify(ofAgent) : '',
      }
    },
  },
  // Usage of this datacenter only. The dispatcher queries the others.
  'Operator.Usage': {
    kind: 'read',
    run(txn, args, authorizer) {
      requirePermission(authorizer, 'operator', 'read', '')
      const { index, usage } = serviceUsage(txn)
      return { Index: index, Usage: { [args.Datacenter ?? '']: usage } }
    },
  },
} satisfies Partial<MethodTable>
