/** Sends the servers a summary of the uses that this agent has served, and of the tokens that it stores. */
import type { CarryOver } from '../../../base/carry-over.ts'
import { ignoreError } from '../../../base/ignore-error.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { RecentCallers } from '../../../base/metrics/callers.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import { reportIntervalMs } from '../../../core/use/intervals.ts'
import { NAME_CHARS_MAX } from '../../../core/use/names.ts'
import { PENDING_ROWS_MAX, type PendingUse, SECRET_CHARS_MAX, type TakenUses } from '../../../core/use/pending.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { settledWithin } from '../../../host/sleep.ts'
import { PAGE_ROWS_MAX, type ReportedUse, type UseKind, type UseReport } from '../../../model/cluster/use.ts'
import type { Self } from '../../../serve/backend.ts'
import type { ResolveToken } from '../../acl/resolved-token.ts'
import type { AgentTokens } from '../../acl/tokens.ts'
import { TOKEN_KINDS } from '../../config/blocks/acl.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { UseRecorder } from './recorder.ts'

/** How long a question to the record, or the agent's stop, waits for the report. */
const WAIT_MS: Millis = 500
/** Beyond this burst, questions and a crowded table cause a report only at the role's `earlyMs`. */
const EARLY_BURST = 8
/** Within this time, a server has saved a report or passed it on. */
const UNSETTLED_MS: Millis = 90_000
const UNSETTLED_MAX = 8

/** How an agent's reports reach the record. */
export interface UseDestination {
  /** Whether any server keeps the record. */
  isAvailable(): boolean
  /** @returns the process that has taken it, unless that is this one */
  send(report: UseReport): Promise<string | undefined>
  /** The average time between reports that are sent ahead of the interval. */
  earlyMs: Millis
}

export interface ReporterDeps {
  config: Pick<RuntimeConfig, 'nodeName' | 'datacenter' | 'acl' | 'server'>
  host: Pick<Host, 'now' | 'date' | 'wake' | 'log'>
  uses: UseRecorder
  callers: RecentCallers
  tokens: AgentTokens
  carryOver: CarryOver
}

interface ReportingNode {
  destination: UseDestination
  local: Pick<Self, 'services' | 'checks'>
  resolveToken: ResolveToken
  members(): number
}

export class UseReporter {
  readonly #deps: ReporterDeps
  readonly #node: ReportingNode
  #cancel: Cancel
  #sending: Promise<void> | undefined
  /** When the early reports so far have been paid for. */
  #earlyPaidAt: Instant = 0
  #isStopped = false
  #lastError = ''
  /** The latest reports, which are lost if the server that has taken them crashes. */
  #unsettled: { taken: TakenUses; keeper: string; at: Instant }[] = []

  constructor(deps: ReporterDeps, node: ReportingNode) {
    const { uses, carryOver } = deps
    this.#deps = deps
    this.#node = node
    uses.isValid = (secret) => isKnownToken(node.resolveToken, secret)
    // Not within the request that has filled the table.
    uses.onCrowded = () => this.#scheduleEarly()
    const carried = carryOver.keep('pending-uses', () => uses.pending.take())
    if (carried !== undefined) uses.pending.merge(carried)
    this.#cancel = () => {}
    // The name spreads the reports of agents that start together.
    const hash = [...deps.config.nodeName].reduce((sum, char) => Math.imul(sum ^ char.charCodeAt(0), 0x9e3779b1), 1)
    this.#schedule(((hash >>> 0) / 2 ** 32) * reportIntervalMs(node.members()))
  }

  /** Reports now, unless that has been asked for too often. Never rejects, and waits only briefly. */
  async reportEarly(): Promise<void> {
    const { host } = this.#deps
    if (this.#earlyPaidAt - host.now() > EARLY_BURST * this.#node.destination.earlyMs) return
    this.#payForEarly()
    const earlier = this.#sending
    await settledWithin(host, WAIT_MS, earlier?.then(() => this.#report()) ?? this.#report())
  }

  /** Call before an orderly stop. @returns undefined if there is nothing to wait for */
  reportLast(): Promise<unknown> | undefined {
    this.#earlyPaidAt = 0
    return this.#deps.uses.pending.size > 0 && this.#node.destination.isAvailable() ? this.reportEarly() : undefined
  }

  stop(): void {
    this.#isStopped = true
    this.#cancel()
  }

  #payForEarly(): void {
    this.#earlyPaidAt = Math.max(this.#earlyPaidAt, this.#deps.host.now()) + this.#node.destination.earlyMs
  }

  #scheduleEarly(): void {
    if (!this.#isStopped) this.#schedule(Math.max(0, this.#earlyPaidAt - this.#deps.host.now()), true)
  }

  #schedule(delayMs: Millis, isEarly = false): void {
    const { host } = this.#deps
    this.#cancel()
    this.#cancel = host.wake(host.now() + delayMs, () => {
      if (isEarly) this.#payForEarly()
      this.#schedule(reportIntervalMs(this.#node.members()))
      void this.#report()
    })
  }

  /** Never rejects. */
  #report(): Promise<void> {
    if (this.#isStopped || !this.#node.destination.isAvailable()) return Promise.resolve()
    this.#sending ??= this.#send().finally(() => {
      this.#sending = undefined
    })
    return this.#sending
  }

  async #send(): Promise<void> {
    const { config, host, uses, callers, tokens } = this.#deps
    await callers.collect?.().catch(ignoreError('the next report has what the read workers have served'))
    uses.noteWatches(callers.watches)
    const taken = uses.pending.take()
    const now = host.date()
    // The recovery token is valid only here, and must not leave this agent.
    const recovery = tokens.get('agent_recovery')
    const stored = config.acl.enabled ? this.#storedTokens() : []
    const all = [...stored.slice(0, PENDING_ROWS_MAX), ...taken.rows.map((row) => reportOf(row, now))]
    const sent = all.filter(({ Secret }) => recovery === '' || Secret !== recovery)
    const sender = { Datacenter: config.datacenter, Token: tokens.forAgent(), Node: config.nodeName }
    const HasDropped = taken.hasDropped || stored.length > PENDING_ROWS_MAX
    try {
      let keeper: string | undefined
      for (let at = 0; at === 0 || at < sent.length; at += PAGE_ROWS_MAX) {
        const Uses = sent.slice(at, at + PAGE_ROWS_MAX)
        keeper = await this.#node.destination.send({ ...sender, Uses, IsFirst: at === 0, HasDropped })
      }
      if (keeper !== undefined) this.#keepUntilSettled(taken, keeper)
      this.#lastError = ''
    } catch (error) {
      uses.pending.merge(taken)
      // Anti-entropy warns of the same causes: no server, or an agent token without node:write.
      if (messageOf(error) !== this.#lastError) host.log.debug('failed to report callers', { error: messageOf(error) })
      this.#lastError = messageOf(error)
    }
  }

  /** What another process has taken is reported again. */
  #keepUntilSettled(taken: TakenUses, keeper: string): void {
    const { host, uses } = this.#deps
    const now = host.now()
    const doubtful = this.#unsettled.filter((earlier) => earlier.keeper !== keeper)
    for (const earlier of doubtful) uses.pending.merge(earlier.taken)
    if (doubtful.length > 0) this.#scheduleEarly()
    const kept = this.#unsettled.filter((earlier) => earlier.keeper === keeper && now - earlier.at < UNSETTLED_MS)
    this.#unsettled = (taken.rows.length > 0 ? [...kept, { taken, keeper, at: now }] : kept).slice(-UNSETTLED_MAX)
  }

  #storedTokens(): ReportedUse[] {
    const { config } = this.#deps
    const { local } = this.#node
    const stored = (Kind: UseKind, Secret: string, name: string, id = ''): ReportedUse[] => {
      if (Secret === '' || Secret.length > SECRET_CHARS_MAX) return []
      const times = { FirstAgeMs: 0, LastAgeMs: 0, Index: 0, Found: false }
      return [{ Kind, Name: shortened(name), ID: shortened(id), Secret, Address: '', Via: 'stored', ...times }]
    }
    const services = local.services()
    const tokenOf = new Map(services.map(({ service, token }) => [service.ID, token]))
    return [
      ...TOKEN_KINDS.flatMap((kind) => stored('agent-token', this.#deps.tokens.get(kind), kind)),
      ...stored('agent-token', config.server ? config.acl.initialManagement : '', 'initial_management'),
      ...services.flatMap(({ service, token }) => stored('instance', token, service.Service, service.ID)),
      ...local
        .checks()
        .flatMap(({ check: { ServiceID, ServiceName, CheckID }, token }) =>
          token === tokenOf.get(ServiceID) ? [] : stored('check', token, ServiceName, CheckID),
        ),
    ]
  }
}

const shortened = (text: string) => text.slice(0, NAME_CHARS_MAX + SECRET_CHARS_MAX)

function reportOf({ kind, name, secret, address, via, firstAt, lastAt, index, found }: PendingUse, now: number) {
  const ageOf = (time: number) => Math.max(0, Math.round(now - time))
  const ages = { FirstAgeMs: ageOf(firstAt), LastAgeMs: ageOf(lastAt) }
  return {
    Kind: kind,
    Name: name,
    ID: '',
    Secret: secret,
    Address: address,
    Via: via,
    ...ages,
    Index: index,
    Found: found,
  }
}

/** Asks no server. */
function isKnownToken(resolveToken: ResolveToken, secret: string): boolean {
  try {
    return resolveToken.lookupTurns?.(secret) === undefined && !(resolveToken(secret) instanceof Promise)
  } catch {
    return false
  }
}
