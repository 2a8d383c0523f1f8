/**
 * Searches one operation. All its cases are screened at a moderate size, back to back; those that cost most, and the
 * costliest of each dimension and part of the request, then climb to the limit alone.
 */

import type { Case } from './cases.ts'
import { Climb } from './climb.ts'
import { TOKENS } from './data.ts'
import { NEVER_ACCEPTED } from './examples.ts'
import type { Outcome } from './operation.ts'
import type { ReadBack } from './read-back.ts'
import { clockMs, type Session, type Span } from './session.ts'

/** Large enough that quadratic work takes tens of milliseconds, and small enough that linear work takes about one. */
const SCREENING_SIZES = { length: 20_000, count: 2000, depth: 990 }
/** Lists and texts with a syntax often have a limit below that size, and cost most when they are within it. */
const BELOW_LIMIT_DIVISOR = 20
const BATCH_CASES = 100
const SUSPECT_MS = 8
const READS_PER_WRITE = 1

export interface SearchOptions {
  /** Whether to grow cases beyond their screening, which measures time. */
  climbs: boolean
  /** Whether to restart the server after an operation's writes. */
  replays: boolean
  /** After this many findings in an operation, its other suspects are only counted. */
  findingsMax: number
  /** Whether to list a write of which no case is accepted. */
  expectsAcceptance?: boolean
}

export interface Totals {
  /** The writes of which no case was accepted, so that nothing behind their checks was measured. */
  neverAccepted: string[]
  cases: number
  accepted: number
  climbed: number
  /** Suspects that did not climb because of `findingsMax`. */
  skipped: number
}

interface Screened {
  grown: Case
  outcome: Outcome
  pauseMs: number
}

export class Search {
  readonly #totals: Totals
  readonly #session: Session
  readonly #readBack: ReadBack
  readonly #options: SearchOptions

  constructor(session: Session, readBack: ReadBack, options: SearchOptions, totals: Totals) {
    this.#totals = totals
    this.#session = session
    this.#readBack = readBack
    this.#options = options
  }

  /** @param cases of one operation */
  async run(cases: readonly Case[]): Promise<void> {
    const screened: Screened[] = []
    for (let at = 0; at < cases.length; at += BATCH_CASES) {
      screened.push(...(await this.#screen(cases.slice(at, at + BATCH_CASES))))
    }
    const accepted = screened.filter(({ outcome }) => outcome.verdict === 'accepted')
    this.#totals.cases += cases.length
    this.#totals.accepted += accepted.length
    const { operation } = cases[0]!
    if (
      this.#options.expectsAcceptance &&
      operation.writes &&
      accepted.length === 0 &&
      !NEVER_ACCEPTED.some((pattern) => pattern.test(operation.id))
    )
      this.#totals.neverAccepted.push(operation.id)
    if (operation.writes && accepted.length > 0)
      await this.#persist(operation.id, this.#options.replays && hasBody(accepted))
    if (this.#options.climbs) await this.#climb(suspectsOf(await this.#screenAgain(screened)))
  }

  /** A case that loses an agent is reported, and the batch continues after it. */
  async #screen(batch: readonly Case[]): Promise<Screened[]> {
    const session = this.#session
    const sent: (Span & Omit<Screened, 'pauseMs'>)[] = []
    const id = () => batch[Math.min(sent.length, batch.length - 1)]!.id
    const costs = await session.survive(id, async () => {
      for (const grown of batch) {
        const fromMs = clockMs()
        const outcome = await this.#try(grown)
        session.reportExceptions(grown.id)
        sent.push({ grown, outcome, fromMs, toMs: clockMs() })
      }
      return session.costsOf(sent)
    })
    if (costs !== undefined)
      return sent.map(({ grown, outcome }, n) => ({ grown, outcome, pauseMs: costs[n]!.pauseMs }))
    const before = batch.slice(0, Math.min(sent.length, batch.length - 1))
    return [...(await this.#screen(before)), ...(await this.#screen(batch.slice(before.length + 1)))]
  }

  async #try({ operation, stores, dimension, content, token, sizeMax, request }: Case): Promise<Outcome> {
    const send = (size: number) => this.#session.send(operation.encode(request(size), TOKENS[token]))
    const size = Math.min(SCREENING_SIZES[dimension], sizeMax / 10)
    let outcome = await send(size)
    if (outcome.verdict !== 'accepted' && (dimension === 'count' || content === 'syntax')) {
      outcome = await send(size / BELOW_LIMIT_DIVISOR)
    }
    if (stores && outcome.verdict === 'accepted') {
      await this.#readBack.after(operation, dimension === 'depth' ? undefined : READS_PER_WRITE)
    }
    return outcome
  }

  /** Most pauses of a first run are the compiler's, the garbage collector's, or a neighbor's. */
  async #screenAgain(screened: readonly Screened[]): Promise<Screened[]> {
    const suspects = screened.filter(({ pauseMs }) => pauseMs > SUSPECT_MS)
    const again = await this.#screen(suspects.map(({ grown }) => grown))
    if (again.some(({ grown, outcome }) => grown.operation.writes && outcome.verdict === 'accepted')) {
      await this.#session.survive(
        () => again[0]!.grown.operation.id,
        () => this.#session.reset(),
      )
    }
    return [...screened.filter(({ pauseMs }) => pauseMs <= SUSPECT_MS), ...again]
  }

  async #climb(suspects: readonly Case[]): Promise<void> {
    let findings = 0
    let replay = this.#options.replays
    for (const grown of suspects) {
      if (findings >= this.#options.findingsMax) {
        this.#totals.skipped += 1
        continue
      }
      this.#totals.climbed += 1
      const climb = new Climb(this.#session, this.#readBack, grown)
      const found = await this.#session.survive(
        () => `${grown.id} | size ${climb.size}`,
        () => climb.run(),
      )
      if (found !== false) findings += 1
      if (found === undefined || !climb.wrote) continue
      const replays = replay && hasBody([{ grown }])
      await this.#persist(grown.id, replays)
      replay &&= !replays
    }
  }

  async #persist(id: string, replay: boolean): Promise<void> {
    await this.#session.survive(
      () => `${id} | snapshot and replay`,
      async () => {
        await this.#session.persist(replay)
        await this.#session.reset()
        this.#session.reportExceptions(`${id} | snapshot and replay`)
      },
    )
  }
}

/** A restart takes seconds, which a write of nothing but names and parameters is not worth. */
function hasBody(accepted: readonly { grown: Case }[]): boolean {
  return accepted.some(({ grown }) => grown.stores && grown.path[0] !== 'query' && grown.path[0] !== 'path')
}

/** The costliest first. */
function suspectsOf(screened: readonly Screened[]): Case[] {
  const covered = new Set<string>()
  return screened
    .toSorted((a, b) => b.pauseMs - a.pauseMs)
    .filter(({ grown: { operation, path, dimension, name }, pauseMs }) => {
      // A suspect stands for the cases that differ from it only in their example or token.
      const keys = [`${operation.bytesMax(path)} ${dimension}`, ...(pauseMs > SUSPECT_MS ? [`${path} ${name}`] : [])]
      const isNew = keys.some((key) => !covered.has(key))
      for (const key of keys) covered.add(key)
      return isNew
    })
    .map(({ grown }) => grown)
}
