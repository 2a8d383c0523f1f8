/** Carries the reports of an agent that cannot sync (core/local/bad-news.ts) in the LAN's tags. */
import type { CarryOver } from '../../../base/carry-over.ts'
import type { NewsChannel } from '../../../core/local/messages.ts'
import { cannotSync, STARTING } from '../../../model/cluster/sync-report.ts'
import type { GossipPool } from './gossip.ts'
import type { PoolSubscriptions } from './pool-events.ts'

export interface SyncTag extends NewsChannel {
  announce(text: string | undefined): void
}

export class OwnSyncTag {
  readonly initial: string | undefined
  #text: string | undefined

  /** @param hasRun whether the agent was a member before, so that the catalog may have outdated rows of it */
  constructor(carryOver: CarryOver | undefined, hasRun: boolean) {
    const carried = carryOver?.keep('sync-tag', () => this.#text)
    this.initial = carried ?? (hasRun && !carryOver?.isRestart ? STARTING : undefined)
    this.#text = this.initial
  }

  on(lan: Pick<GossipPool, 'serf' | 'setSyncTag'>, { onMember }: Pick<PoolSubscriptions, 'onMember'>): SyncTag {
    const unsynced = new Set<string>()
    onMember('lan', (_, { name, status, tags }) => {
      if (status === 'alive' && cannotSync(tags)) unsynced.add(name)
      else unsynced.delete(name)
    })
    return {
      initial: this.initial,
      room: () => lan.serf.syncTagRoom(),
      members: () => ({ alive: lan.serf.roster.upCount, unsynced: unsynced.size }),
      announce: (text) => {
        this.#text = text
        lan.setSyncTag(text)
      },
    }
  }
}
