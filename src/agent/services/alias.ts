/** Catalog queries of alias checks. Source: Consul's agent/checks/alias.go. */
import { messageOf } from '../../base/message-of.ts'
import { NANOS_PER_MS } from '../../base/text/units.ts'
import { uuidError } from '../../base/uuid.ts'
import { POLICIES } from '../../core/live/policies.ts'
import type { LocalEffect, LocalInput } from '../../core/local/local.ts'
import { isShuttingDown } from '../../model/errors.ts'
import type { Caller, CancelSignal } from '../../model/rpc.ts'
import { type Watch, type WatchHost, watchQuery } from '../dispatch/live/watch.ts'

const ALIAS_STALE_MS_MAX = 15_000

/**
 * Watches a node's services and checks in one query. Separate queries could pair a service with the checks from before
 * its registration, and report a failing instance as one without checks, which passes.
 */
export function watchAlias(
  host: WatchHost,
  dispatch: Caller,
  { request, node, service, token: Token }: LocalEffect & { kind: 'watch-alias' },
  report: (input: LocalInput) => void,
): Watch {
  const args = { Token, AllowStale: true, MaxStaleDuration: ALIAS_STALE_MS_MAX * NANOS_PER_MS }
  const mayBeId = uuidError(node) === undefined

  async function nameOfId(signal: CancelSignal): Promise<string> {
    const { NodeServices } = await dispatch.call('Catalog.NodeServices', { ...args, Node: node }, { signal })
    return NodeServices?.Node.Node ?? node
  }

  return watchQuery(host, POLICIES.alias, {
    async read(options, signal) {
      const Node = mayBeId ? await nameOfId(signal) : node
      return dispatch.call('Internal.NodeInfo', { ...args, ...options, Node }, { signal })
    },
    onReply({ Dump }) {
      const found = Dump?.[0]
      const exists = found?.Services?.some(({ ID }) => ID === service) ?? false
      report({ kind: 'alias-answer', request, health: { checks: found?.Checks ?? [], exists } })
    },
    onError(error) {
      if (!isShuttingDown(error)) report({ kind: 'alias-failed', request, message: messageOf(error) })
    },
  })
}
