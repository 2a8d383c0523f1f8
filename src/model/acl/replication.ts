/** The status of ACL replication where there is none: in the primary datacenter, and without ACLs. */
import { ZERO_TIME } from '../time.ts'
import type { AclReplicationStatus } from './methods.ts'

export const NOT_REPLICATING: AclReplicationStatus = {
  Enabled: false,
  Running: false,
  SourceDatacenter: '',
  ReplicationType: '',
  ReplicatedIndex: 0,
  ReplicatedRoleIndex: 0,
  ReplicatedTokenIndex: 0,
  LastSuccess: ZERO_TIME,
  LastError: ZERO_TIME,
  LastErrorMessage: '',
}
