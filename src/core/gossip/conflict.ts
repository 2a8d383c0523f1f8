/**
 * Handles node name conflicts. The pool may know this node's name at another address because of a namesake, or because
 * this agent has just restarted at a new one. A ping tells these apart. Against a namesake, a client agent asks the
 * members which address they know, and gives way to a majority. Source: docs/internals/serf.md.
 */
import type { Level } from '../../base/logging/log.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { Memberlist } from './memberlist.ts'
import type { Alive } from './messages.ts'
import { type GossipAddress, type GossipTarget, type Node, sameAddress, targetOf } from './nodes.ts'
import { CONFLICT_QUERY, type Queries } from './queries.ts'
import { suspicionMinMs } from './suspicion.ts'

/** A single packet may get lost. */
const PINGS = 2

/** Each `open` is followed by one of the others. */
export type ConflictState = 'open' | 'kept' | 'lost'

export interface ConflictsOptions {
  list: Memberlist
  queries: Queries
  /** If false, this node never gives way. */
  resolve: boolean
  log(level: Level, message: string): void
  report(state: ConflictState, other: GossipAddress): void
}

/** Another address that is said to be alive under this node's name. */
interface Rival {
  address: GossipAddress
  incarnation: number
  firstSeenAt: Instant
  lastSeenAt: Instant
  /** Whether it leads to this very process, as after a change of the advertised address alone. */
  isSelf: boolean
  isNamesake?: true
}

export class Conflicts {
  readonly #options: ConflictsOptions
  #rival: Rival | undefined
  #isOpen = false

  constructor(options: ConflictsOptions) {
    this.#options = options
  }

  /** Whether the pool knows another running agent under this node's name. */
  get isNameTaken(): boolean {
    return this.#rival?.isNamesake === true && this.#options.list.isDisplaced
  }

  handle(known: Node, claim: Alive): void {
    const { list, log, report } = this.#options
    const address = { host: claim.Addr, port: claim.Port }
    if (known.name !== list.options.name) {
      // If the known address is silent, the node is being replaced, which is no cause for an alarm.
      const both = `both ${textOf(known.address)} and ${textOf(address)}`
      list.ping(
        targetOf(known),
        (isAcked) => isAcked && log('warn', `serf: Name conflict for '${known.name}' ${both} are claiming`),
      )
      return
    }
    if (this.#isOpen) return
    const { now } = list.timers
    const last = this.#rival
    const persists = last && sameAddress(last.address, address) && now - last.lastSeenAt < this.#detectionMs()
    const firstSeenAt = persists ? last.firstSeenAt : now
    this.#rival = { address, incarnation: claim.Incarnation, firstSeenAt, lastSeenAt: now, isSelf: false }
    this.#isOpen = true
    report('open', address)
    this.#ping(this.#rival, PINGS)
  }

  onPing(source: GossipTarget): void {
    const { name, address } = this.#options.list.options
    if (this.#rival !== undefined && source.name === name && sameAddress(source, address)) this.#rival.isSelf = true
  }

  #ping(rival: Rival, triesLeft: number): void {
    const { list, log } = this.#options
    list.ping({ ...rival.address, name: list.options.name }, (isAcked) => {
      // A namesake that this node cannot reach shows by never failing.
      const staysAlive = rival.lastSeenAt - rival.firstSeenAt > this.#detectionMs()
      if (rival.isSelf) list.claims.vacateAddress(rival.incarnation)
      else if (isAcked || staysAlive) return this.#onNamesake(rival)
      else if (triesLeft > 1) return this.#ping(rival, triesLeft - 1)
      log('info', `serf: This node was at ${textOf(rival.address)}, and takes its name over from there`)
      this.#close('kept', rival)
    })
  }

  #onNamesake(rival: Rival): void {
    const { resolve, log } = this.#options
    rival.isNamesake = true
    const conflict = `Node name conflicts with another node at ${textOf(rival.address)}`
    log('error', `serf: ${conflict}. Names must be unique! (Resolution enabled: ${resolve})`)
    if (resolve) this.#vote(rival)
    else this.#close('kept', rival)
  }

  #vote(rival: Rival): void {
    const { list, queries, log } = this.#options
    const { name, address, codec } = list.options
    let responses = 0
    let ours = 0
    const error = queries.send(
      { name: CONFLICT_QUERY, payload: new TextEncoder().encode(name) },
      {
        ack: () => {},
        response: (_from, payload) => {
          try {
            const member = codec.decodeSerf(payload ?? new Uint8Array(0))
            if (member.type !== 'conflictResponse') return
            responses += 1
            if (member.Addr === address.host && member.Port === address.port) ours += 1
          } catch {
            log('error', 'serf: Failed to decode conflict query response')
          }
        },
        done: () => {
          const theirs = responses - ours
          // In a tie, both nodes apply the same rule, so that exactly one stays. Silence decides nothing.
          const losesTie = ours === theirs && responses > 0 && textOf(address) > textOf(rival.address)
          const hasLost = theirs > ours || losesTie
          const votes = `[${ours} / ${responses}]`
          if (hasLost) log('warn', `serf: minority in name conflict resolution, quitting ${votes}`)
          else if (responses > 0) log('info', `serf: majority in name conflict resolution ${votes}`)
          this.#close(hasLost ? 'lost' : 'kept', rival)
        },
      },
    )
    if (error !== '') this.#close('kept', rival)
  }

  #close(state: ConflictState, { address }: Rival): void {
    this.#isOpen = false
    this.#options.report(state, address)
  }

  /** By this time, every member has learned of a node's failure. */
  #detectionMs(): Millis {
    const { options, nodes } = this.#options.list
    const { suspicionMult, suspicionMaxTimeoutMult, probeIntervalMs, pushPullIntervalMs } = options.config
    const suspicionMs = suspicionMinMs(suspicionMult, nodes.upCount, probeIntervalMs) * suspicionMaxTimeoutMult
    return suspicionMs + 2 * pushPullIntervalMs
  }
}

function textOf({ host, port }: GossipAddress): string {
  return `${host}:${port}`
}
