/**
 * `Operator.Usage` with `Global`: merges the usage of all datacenters. An unreachable remote datacenter is logged and
 * omitted, since partial results are still useful.
 */

import { mergeAll } from '../../../base/data/lists.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Usage, UsageRequest } from '../../../model/cluster/operator.ts'

export function isGlobalUsage(args: UsageRequest): boolean {
  return args.Global === true
}

/** @param localDatacenter this server's datacenter; unlike a remote one, its failure fails the whole call */
export async function globalUsage(
  args: UsageRequest,
  localDatacenter: string,
  datacenters: readonly string[],
  fetchUsage: (args: UsageRequest) => Promise<Usage>,
  log: Log,
): Promise<Usage> {
  // Blocking options are dropped: a query cannot block on several datacenters.
  const { Token, AllowStale, RequireConsistent } = args
  const usageOf = (Datacenter: string) =>
    fetchUsage({ Token, AllowStale, RequireConsistent, Datacenter } as UsageRequest)
  const others = datacenters.filter((name) => name !== localDatacenter)
  const [local, ...rest] = await Promise.all([
    usageOf(localDatacenter),
    ...others.map((datacenter) =>
      usageOf(datacenter).catch((error: unknown) => {
        log.warn('error forwarding usage request to remote datacenter', { datacenter, error: messageOf(error) })
        return undefined
      }),
    ),
  ])
  return { ...local, Usage: mergeAll([local, ...rest].map((reply) => reply?.Usage)) }
}
