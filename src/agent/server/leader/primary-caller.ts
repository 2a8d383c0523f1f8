/**
 * The caller with which a secondary datacenter's leader copies from the primary. A server that missed a change of
 * `primary_datacenter` can still be elected. If the former primary is back by then, copying from it would undo
 * everything that was written since.
 */
import type { TaggedMember } from '../../../core/gossip/feature-support.ts'
import { refused } from '../../../model/errors.ts'
import { PRIMARY_TAG } from '../../../model/features.ts'
import type { ToDatacenter } from '../../../model/query.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'

export interface PrimaryCallerDeps {
  config: Pick<RuntimeConfig, 'datacenter' | 'primaryDatacenter'>
  caller: Pick<Caller, 'call'>
  /** The servers of this datacenter, including this one. */
  servers(): readonly TaggedMember[]
}

/** Its calls to the primary fail unless most of the live servers that name a primary name the same. */
export function primaryCaller({ config, caller, servers }: PrimaryCallerDeps): Pick<Caller, 'call'> {
  const { datacenter, primaryDatacenter } = config
  if (datacenter === primaryDatacenter) return caller

  function requireMajority(): void {
    const naming = servers().filter(({ status, tags }) => status === 'alive' && tags[PRIMARY_TAG] !== undefined)
    const others = naming.filter(({ tags }) => tags[PRIMARY_TAG] !== primaryDatacenter)
    if (2 * others.length < naming.length || others.length === 0) return
    const theirs = others.map(({ name, tags }) => `${name} has "${tags[PRIMARY_TAG]}"`).join(', ')
    throw refused(`primary_datacenter is "${primaryDatacenter}" on this server, but ${theirs}: set the same on all`)
  }

  return {
    async call(method, args, context) {
      if ((args as ToDatacenter).Datacenter !== primaryDatacenter) return caller.call(method, args, context)
      requireMajority()
      const reply = await caller.call(method, args, context)
      // A blocking query may have waited for minutes.
      requireMajority()
      return reply
    },
  }
}
