/**
 * Keeps the catalog in line with the LAN's members while this server leads: at each event, and now and then over all of
 * them, as events may be missed. What must be written is decided in core/leader/reconcile.ts.
 */

import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { SerfMember } from '../../core/gossip/serf.ts'
import {
  type GossipMember,
  type Reconciliation,
  reconcileNode,
  unknownMembers,
  wasOvertaken,
} from '../../core/leader/reconcile.ts'
import type { ReadTxn } from '../../core/store/engine/rows.ts'
import { nodeKey } from '../../core/store/engine/tables.ts'
import type { Store } from '../../core/store/store.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { Command, Result } from '../../model/command.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { MemberEvent } from '../gossip/pool.ts'
import type { Duty } from './leadership.ts'

const EVERY_MS = 60_000

export interface ReconcileParts {
  config: RuntimeConfig
  host: Host
  store: Store
  members(): SerfMember[]
  propose(command: Command): Promise<{ result: Result }>
  log: Log
}

export interface CatalogDuty extends Duty {
  /** Brings the catalog in line with all members as they are now. Rejects when a write fails. */
  all(): Promise<void>
  onMember(event: MemberEvent, member: SerfMember): void
}

/** Nobody writes a node so often that it could be overtaken again and again; the next round would make up for it. */
const TRIES = 3

export function reconcileDuty({ config, host, store, members, propose, log }: ReconcileParts): CatalogDuty {
  const took = host.metrics.sample('leader.reconcileMember')
  let leading = false
  let next: Cancel | undefined

  /** Looks right before it writes: what was read earlier may have been written anew by the node's own agent. */
  async function settle(look: (txn: ReadTxn) => Reconciliation | undefined): Promise<void> {
    for (let tries = 0; tries < TRIES; tries++) {
      const found = store.read(look)
      if (found === undefined) return
      log[found.level](found.message, found.fields)
      if (found.command === undefined) return
      const { result } = await propose(found.command)
      if (!wasOvertaken(result)) return
    }
  }

  /** Reads the members anew for each attempt, as they may have changed during an earlier write. */
  async function settleNode(name: string, event?: MemberEvent): Promise<void> {
    const began = host.now()
    const key = nodeKey(name)
    await settle((txn) => {
      const named = members().filter((member) => nodeKey(member.name) === key)
      return reconcileNode(txn, name, named.map(gossipMember), config, event === 'join' ? name : undefined)
    })
    took.add(host.now() - began)
  }

  async function all(): Promise<void> {
    const byNode = new Map<string, GossipMember[]>()
    for (const member of members()) {
      const key = nodeKey(member.name)
      byNode.set(key, [...(byNode.get(key) ?? []), gossipMember(member)])
    }
    for (const named of byNode.values()) {
      const { name } = named[0]!
      // Most nodes need nothing, and settleNode scans all members.
      if (store.read((txn) => reconcileNode(txn, name, named, config)) !== undefined) await settleNode(name)
    }
    const known = new Set(members().map(({ name }) => name))
    const unknown = store.read((txn) => unknownMembers(txn, known))
    for (const name of unknown) await settleNode(name)
  }

  /** What fails is made up for by the next round. */
  function orSay(work: Promise<void>): void {
    work.catch((error: unknown) => log.error('failed to reconcile member', { error: messageOf(error) }))
  }

  function arm(): void {
    next = host.wake(host.now() + EVERY_MS, () => {
      orSay(all())
      arm()
    })
  }

  return {
    all,
    start() {
      leading = true
      arm()
    },
    stop() {
      leading = false
      next?.()
    },
    onMember(event, member) {
      if (!leading) return
      orSay(settleNode(member.name, event))
    },
  }
}

function gossipMember({ name, addr, status, tags, vsn }: SerfMember): GossipMember {
  return {
    name,
    addr,
    status,
    tags,
    protocolMin: vsn[0] ?? 0,
    protocolMax: vsn[1] ?? 0,
    protocolCur: vsn[2] ?? 0,
  }
}
