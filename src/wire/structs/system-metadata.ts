/** Wire structs of system metadata (docs/internals/consul-versions.md). */
import type { SystemMetadata, SystemMetadataRequest } from '../../model/cluster/system-metadata.ts'
import { openStruct, pointer, RAFT_INDEX, struct, text, textOf, WRITE_REQUEST } from '../schema.ts'

export const systemMetadata = openStruct<SystemMetadata>({ ...RAFT_INDEX, Key: text, Value: text })

export const systemMetadataRequest = struct<SystemMetadataRequest>({
  ...WRITE_REQUEST,
  Op: textOf<SystemMetadataRequest['Op']>(),
  Entry: pointer(systemMetadata),
})
