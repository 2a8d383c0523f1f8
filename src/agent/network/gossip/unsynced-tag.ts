/** Carries the reports of an agent that cannot sync (core/local/unsynced-reporter.ts) in the LAN's tags. */
import type { CarryOver } from '../../../base/carry-over.ts'
import type { UnsyncedChannel } from '../../../core/local/messages.ts'
import { UnsyncedTraffic } from '../../../core/local/unsynced-traffic.ts'
import type { Host } from '../../../host/host.ts'
import { STARTING } from '../../../model/cluster/unsynced-report.ts'
import type { GossipPool } from './gossip.ts'
import type { PoolSubscriptions } from './pool-events.ts'

export interface UnsyncedTag extends UnsyncedChannel {
  announce(text: string | undefined): void
}

export class OwnUnsyncedTag {
  readonly initial: string | undefined
  #text: string | undefined

  /** @param hasRun whether the agent was a member before, so that the catalog may have outdated rows of it */
  constructor(carryOver: CarryOver | undefined, hasRun: boolean) {
    const carried = carryOver?.keep('sync-tag', () => this.#text)
    this.initial = carried ?? (hasRun && !carryOver?.isRestart ? STARTING : undefined)
    this.#text = this.initial
  }

  on(
    host: Pick<Host, 'now'>,
    lan: Pick<GossipPool, 'serf' | 'setUnsyncedTag'>,
    { onMember }: Pick<PoolSubscriptions, 'onMember'>,
  ): UnsyncedTag {
    const traffic = new UnsyncedTraffic(() => lan.serf.roster.upCount)
    onMember('lan', (event, member) => traffic.observe(host.now(), member, event === 'update'))
    return {
      initial: this.initial,
      room: () => lan.serf.unsyncedTagRoom(),
      traffic,
      announce: (text) => {
        this.#text = text
        lan.setUnsyncedTag(text)
      },
    }
  }
}
