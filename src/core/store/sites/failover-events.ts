/** The switches that the history shows for a change of a service's `FailoverState`. */
import { FAILOVER_STATE_PREFIX, type SystemMetadata } from '../../../model/cluster/system-metadata.ts'
import type { FailedOver, FailoverState } from '../../../model/sites/failover.ts'

export interface Switch extends FailedOver {
  Service: string
  /** False if the name is no longer answered from `Datacenter`, nor from another one. */
  isStart: boolean
}

export function switchesOf(before: SystemMetadata | undefined, after: SystemMetadata | undefined): Switch[] {
  if (!(after ?? before)!.Key.startsWith(FAILOVER_STATE_PREFIX)) return []
  const [was, is] = [before, after].map((row): FailoverState | undefined => row && JSON.parse(row.Value))
  const { Service } = (is ?? was)!
  const [earlier, later] = [was?.FailedOver ?? [], is?.FailedOver ?? []]
  const ended = earlier.filter(({ Tag }) => !later.some((each) => each.Tag === Tag))
  const started = later.filter((now) => !earlier.some((each) => JSON.stringify(each) === JSON.stringify(now)))
  return [
    ...ended.map((name) => ({ ...name, Service, isStart: false })),
    ...started.map((name) => ({ ...name, Service, isStart: true })),
  ]
}
