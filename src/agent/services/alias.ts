/** Catalog queries of alias checks. Source: Consul's agent/checks/alias.go. */
import { NANOS_PER_MS } from '../../base/units.ts'
import type { LocalEffect } from '../../core/local/local.ts'
import type { Args, Caller } from '../../model/rpc.ts'

const ALIAS_WAIT_MS = 60_000
const ALIAS_STALE_MS_MAX = 15_000

/**
 * Runs one blocking query for a node's checks, and looks up whether the service exists if none of them belongs to it.
 */
export async function nodeHealth(
  dispatch: Caller,
  { node: Node, service, index, token: Token }: LocalEffect & { kind: 'query-alias' },
  signal: AbortSignal,
) {
  const args = { Node, Token, AllowStale: true, MaxStaleDuration: ALIAS_STALE_MS_MAX * NANOS_PER_MS }
  const blocking = { ...args, MinQueryIndex: index, MaxQueryTime: ALIAS_WAIT_MS * NANOS_PER_MS }
  const { HealthChecks, Index } = await dispatch.call('Health.NodeChecks', blocking, { signal })
  const checks = HealthChecks ?? []
  const known = checks.some(({ ServiceID }) => ServiceID === service)
  // If the lookup fails, assume that the service exists.
  const exists = known || (await hasService(dispatch, args, service, signal).catch(() => true))
  return { index: Index, checks, exists }
}

async function hasService(
  dispatch: Caller,
  args: Args<'Catalog.NodeServices'>,
  service: string,
  signal: AbortSignal,
): Promise<boolean> {
  const { NodeServices } = await dispatch.call('Catalog.NodeServices', args, { signal })
  return NodeServices?.Services[service] !== undefined
}
