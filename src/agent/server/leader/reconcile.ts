/** Drives the leader's view of the nodes (core/leader/nodes.ts): feeds it gossip and commits, and proposes its writes. */

import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import { changedNodes, NODES_PER_SLICE, type NodeSources, Nodes } from '../../../core/leader/nodes.ts'
import { lostCasRace, unknownMembers } from '../../../core/leader/reconcile.ts'
import type { Store } from '../../../core/store/store.ts'
import { drive } from '../../../host/drive.ts'
import type { Host } from '../../../host/host.ts'
import type { Command, Result } from '../../../model/command.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { MemberEvent } from '../../network/gossip/pool.ts'
import type { Duty } from './leadership.ts'

export interface ReconcileDeps extends NodeSources {
  config: RuntimeConfig
  host: Host
  store: Store
  members(): SerfMember[]
  propose(command: Command): Promise<{ result: Result }>
  log: Log
}

export interface CatalogDuty extends Duty {
  /** Compares all members and nodes. It does not wait for the writes, each of which is retried on its own. */
  all(): Promise<void>
  onMember(event: MemberEvent, member: SerfMember): void
  end(): void
}

export function reconcileDuty(deps: ReconcileDeps): CatalogDuty {
  const { config, host, store, log } = deps
  const duration = host.metrics.sample('leader.reconcileMember')
  const core = new Nodes(host.now(), deps, config, config.gossip.lan.join.retryIntervalMs)
  const nodes = drive(core, host, (effect) => {
    if (effect.kind === 'log') log[effect.level](effect.message, effect.fields)
    else if (effect.kind === 'write') void write(effect.name, effect.command)
    else all().catch((error: unknown) => log.error('failed to reconcile', { error: messageOf(error) }))
  })

  async function write(name: string, command: Command): Promise<void> {
    const startedAt = host.now()
    const failure = await failureOf(command)
    duration.add(host.now() - startedAt)
    nodes.sendNow(failure === undefined ? { kind: 'written', name } : { kind: 'failed', name, ...failure })
  }

  async function failureOf(command: Command): Promise<{ error: string; isConflict: boolean } | undefined> {
    try {
      const { result } = await deps.propose(command)
      if (result.kind === 'failed') return { error: result.message, isConflict: true }
      return lostCasRace(result) ? { error: 'the node has changed', isConflict: true } : undefined
    } catch (error) {
      return { error: messageOf(error), isConflict: false }
    }
  }

  async function all(): Promise<void> {
    await Promise.all([report(deps.members().map(({ name }) => name)), findUnknown().then(report)])
  }

  function findUnknown(): Promise<string[]> {
    const { rows } = store.snapshot()
    const scan = unknownMembers(rows, (name) => deps.named(name).length > 0)
    return host.scheduler.run(scan, undefined, 'background').finally(() => rows.release())
  }

  async function report(names: readonly string[]): Promise<void> {
    for (let at = 0; at < names.length; at += NODES_PER_SLICE) {
      if (at > 0) await host.scheduler.turn('background')
      nodes.sendNow({ kind: 'scanned', names: names.slice(at, at + NODES_PER_SLICE) })
    }
  }

  const subscriptions = [
    store.onChange(['nodes', 'services', 'checks'], (commit) => {
      for (const input of changedNodes(commit)) nodes.send(input)
    }),
    store.onReplace(() => nodes.send({ kind: 'restore' })),
  ]

  return {
    all,
    start: () => nodes.sendNow({ kind: 'lead' }),
    stop: () => nodes.sendNow({ kind: 'follow' }),
    onMember: (event, member) => nodes.sendNow({ kind: 'member', event, member }),
    end() {
      for (const unsubscribe of subscriptions) unsubscribe()
      nodes.stop()
    },
  }
}
