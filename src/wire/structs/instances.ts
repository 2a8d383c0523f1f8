/** Wire struct of a service instance with its node and checks (docs/internals/rpc.md). */
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import { type Codec, list, openStruct } from '../schema.ts'
import { node, nodeService } from './catalog.ts'
import { healthCheck } from './health.ts'

const checkList = list(healthCheck)
/** Never null in the model. Consul sends nil for an empty list. */
const checks: Codec<HealthCheck[]> = {
  write: (w, value) => checkList.write(w, value?.length ? value : null),
  read: (r) => checkList.read(r) ?? [],
  zero: () => [],
  fields: 0,
  shape: { kind: 'list', of: healthCheck.shape, nullable: false },
}

export const checkServiceNode = openStruct<CheckServiceNode>({ Node: node, Service: nodeService, Checks: checks })
