/** What a client agent knows without the servers about other nodes: the members of its gossip pool. */

import { setNewest } from '../../../base/data/recent.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { MemberEventKind, Roster, SerfMember } from '../../../core/gossip/roster.ts'
import type { Departure, Observations } from '../../../core/live/survivors.ts'
import type { Host } from '../../../host/host.ts'

/** Maximum number of remembered nodes that are no longer members. The oldest goes first. */
const FORMER_MEMBERS_MAX = 10_000
/** The time in which all client agents follow a rebuilt cluster. */
const FOLLOWING_MS: Millis = 120_000

export interface ObserverDeps {
  host: Pick<Host, 'now'>
  nodeName: string
  roster: Pick<Roster, 'named' | 'size'>
}

export class Observer {
  /** Counts the changes of membership. */
  revision = 0
  readonly #deps: ObserverDeps
  /** Those that gossip has reaped, or that an earlier process knew: a new member is not told who has failed. */
  readonly #former = new Map<string, { departure: Departure | undefined; at: Instant }>()
  /** When this process first knew another member. */
  #joinedAt: Instant | undefined

  constructor(deps: ObserverDeps) {
    this.#deps = deps
    this.#noteJoin()
  }

  onMember(event: MemberEventKind, member: SerfMember): void {
    this.#noteJoin()
    if (event !== 'update') this.revision += 1
    if (event === 'join') this.#former.delete(member.name)
    // Client agents follow a rebuilt cluster one by one, and their instances keep running meanwhile.
    if (event === 'reap') this.remember(member.name, departureOf(member) ?? (member.foreign ? undefined : 'left'))
  }

  remember(node: string, departure: Departure | undefined): void {
    setNewest(this.#former, node, { departure, at: this.#deps.host.now() }, FORMER_MEMBERS_MAX)
  }

  /** @param freshAt that of the result: a name may since have been given to a node without an agent */
  since(freshAt: Instant): Observations {
    const { nodeName, roster } = this.#deps
    return {
      nodeName,
      departureOf: (node, hadAgent) => {
        const [member] = roster.named(node)
        if (member !== undefined) return departureOf(member)
        const former = this.#former.get(node)
        if (former !== undefined && former.at >= freshAt) return former.departure
        // The new servers may have confirmed the result before that member has followed.
        if (former !== undefined && former.departure === undefined && former.at + FOLLOWING_MS >= freshAt)
          return undefined
        // Gossip would have reported a departure since then. It has yet to hear of this node, as of a new server.
        if (former === undefined && freshAt > (this.#joinedAt ?? freshAt)) return undefined
        // A join brings the whole list of live members. Before one, the agent knows nothing.
        return hadAgent && roster.size > 1 ? 'failed' : undefined
      },
    }
  }

  #noteJoin(): void {
    if (this.#deps.roster.size > 1) this.#joinedAt ??= this.#deps.host.now()
  }
}

function departureOf({ status }: SerfMember): Departure | undefined {
  if (status === 'alive') return undefined
  return status === 'failed' ? 'failed' : 'left'
}
