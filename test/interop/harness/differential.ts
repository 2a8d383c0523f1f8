/**
 * Ours and the real one, asked the same. It decides what must be equal: status, headers, body; and what may only
 * correspond: ids one to one, indexes in the same order, the ports that each was given. What differs for a reason is in
 * the table of known-differences.ts, and nowhere else. The real one may be a recording of its answers.
 */
import { setTimeout as delay } from 'node:timers/promises'
import type { AgentProcess } from '../../support/process.ts'
import { type Smooth, smoothed } from './ignored-fields.ts'
import type { Explained } from './known-differences.ts'
import {
  type Atom,
  type Comparable,
  comparable,
  refusedByChance,
  sameText,
  shuffledByChance,
  without,
} from './normalize.ts'
import type { RawAnswer } from './raw-http.ts'
import { Recorder, Recording } from './recording.ts'
import { type Request, titleOf } from './request-table.ts'
import { Live } from './targets.ts'

/** How long the two may take to agree where a write is followed by and by. */
const SETTLE_MS = 30_000
const SETTLE_POLL_MS = 20
/** Of two services, the real one leaves the one that ours names out so many times in a row hardly ever; so with orders. */
const REFUSALS_MAX = 60

/** What agents change by and by, each in its own time: the index is theirs. */
const MOVES = /^\/v1\/coordinate\//
/**
 * Of nodes: since 1.16 the index of their list moves with every service, that of one node with that node alone. Ours moves
 * the list's with nodes, and one node's with the catalog: nobody misses a change, and fewer are woken for nothing. What the
 * real one writes when it starts has moved the index of configuration entries, and of all that follows from them.
 */
const OWN_INDEX =
  /^\/v1\/(catalog\/(nodes|node|node-services|gateway-services)\b|connect\/intentions|config|discovery-chain|operator)/

export class SideBySide {
  readonly #ours: Live
  readonly #theirs: Live | Recording
  readonly #explained: readonly Explained[]
  readonly #recorder = new Recorder()
  /** Fields that may differ, and did. */
  readonly smoothed = new Set<Smooth>()
  /** Explanations that explained something. */
  readonly used = new Set<Explained>()
  /** Ids and hashes of ours to theirs, and back. */
  readonly #pairs = new Map<string, string>()
  readonly #backs = new Map<string, string>()
  /** Pairs of indexes, rising in both. */
  readonly #indexes: { ours: number; theirs: number }[] = [{ ours: 1, theirs: 1 }]
  /** Is told every answer of both. */
  heard: (who: 'ours' | 'theirs', asked: Request, answer: RawAnswer) => void = () => {}

  /**
   * @param kind what both of them are
   * @param token that may do everything, where access is controlled
   */
  constructor(
    ours: AgentProcess,
    theirs: AgentProcess | Recording,
    explained: readonly Explained[],
    kind: 'server' | 'client' = 'server',
    token?: string,
  ) {
    this.#ours = new Live(ours, kind, token)
    this.#theirs = theirs instanceof Recording ? theirs : new Live(theirs, kind, token)
    this.#explained = explained
  }

  /** Waits until both have written what they write when they start. */
  async begin(): Promise<void> {
    for (const side of [this.#ours, this.#theirs]) if (side instanceof Live) await side.settle()
  }

  /** Asks both, in order, and tells where they differ without an explanation. */
  async differences(requests: readonly Request[]): Promise<string[]> {
    const found: string[] = []
    for (const request of requests) found.push(...(await this.#differences(request)))
    return found
  }

  /** Keeps what the real one has answered so far to a table of requests. */
  record(table: string, requests: readonly Request[]): void {
    this.#recorder.write(table, requests, this.#theirs)
  }

  close(): void {
    for (const side of [this.#ours, this.#theirs]) if (side instanceof Live) side.close()
  }

  async #differences(request: Request): Promise<string[]> {
    const deadline = Date.now() + SETTLE_MS
    const recorded = this.#theirs instanceof Recording ? this.#theirs.next(request) : undefined
    if (this.#theirs instanceof Recording && recorded === undefined) {
      return [`${titleOf(request)}\n  is not in the recording: make it anew, as the head of differential.test.ts says`]
    }
    /** What the real one has answered, each once. */
    const seen = new Map<string, RawAnswer>()
    for (let refusals = 0; ; ) {
      const found: string[] = []
      const [ours, answers] = await Promise.all([
        this.#answerOf('ours', this.#ours, request, found),
        recorded ?? this.#answerOf('theirs', this.#theirs as Live, request, found).then((answer) => [answer]),
      ])
      const theirs = answers.find((answer) => sameText(this.#comparable(request, ours, answer))) ?? answers[0]!
      const same = this.#alike(request, this.#comparable(request, ours, theirs))
      if (request.settles && Date.now() < deadline && !same && !this.#explain(request, ours, theirs)) {
        await delay(SETTLE_POLL_MS)
        continue
      }
      const byChance = refusedByChance(request, ours, theirs) || shuffledByChance(request, ours, theirs)
      if (byChance) seen.set(comparable(request, theirs, this.#theirs.ports).text, theirs)
      if (byChance && ++refusals < REFUSALS_MAX && !same) continue
      if (recorded !== undefined) this.heard('theirs', request, theirs)
      this.#recorder.add(request, byChance ? [...seen.values()] : [theirs])
      found.push(...this.#compare(request, ours, theirs))
      return found
    }
  }

  async #answerOf(who: 'ours' | 'theirs', side: Live, request: Request, found: string[]): Promise<RawAnswer> {
    const { asked, answer, faults } = await side.ask(request)
    this.heard(who, asked, answer)
    found.push(...faults.map((fault) => `${titleOf(asked)}\n  ${who} ${fault}`))
    return answer
  }

  #comparable(request: Request, ours: RawAnswer, theirs: RawAnswer): [Comparable, Comparable] {
    return [comparable(request, ours, this.#ours.ports), comparable(request, theirs, this.#theirs.ports)]
  }

  #compare(request: Request, ours: RawAnswer, theirs: RawAnswer): string[] {
    const [one, other] = this.#comparable(request, ours, theirs)
    const same = sameText([one, other])
    const mismatches = same
      ? one.atoms.flatMap((atom, i) => this.#correspond(atom, other.atoms[i]!, isLoose(request)))
      : []
    if (same && mismatches.length === 0) return []
    if (!same && this.#alike(request, [one, other])) return []
    if (this.#explain(request, ours, theirs)) return []
    const shown = ({ text }: Comparable) => smoothed(`${request.method} ${request.url}`, text, new Set())
    return [told(request, shown(one), shown(other), mismatches)]
  }

  /** Equal but for fields that may differ. */
  #alike(request: Request, [one, other]: [Comparable, Comparable]): boolean {
    if (one.text === other.text) return true
    const title = `${request.method} ${request.url}`
    const used = new Set<Smooth>()
    if (smoothed(title, one.text, used) !== smoothed(title, other.text, used)) return false
    for (const each of used) this.smoothed.add(each)
    return true
  }

  #explain(request: Request, ours: RawAnswer, theirs: RawAnswer): boolean {
    const found = this.#explained.find(({ request: asked, holds, but }) => {
      if (!asked.test(`${request.method} ${request.url}`) || holds?.(ours, theirs, request) === false) return false
      return (
        but === undefined || this.#alike(request, this.#comparable(request, without(ours, but), without(theirs, but)))
      )
    })
    if (found !== undefined) this.used.add(found)
    return found !== undefined
  }

  #correspond({ kind, value }: Atom, { value: counterpart }: Atom, loose = false): string[] {
    if (kind === 'index' && loose) return []
    if (kind === 'index') return this.#correspondIndex(Number(value), Number(counterpart))
    const known = this.#pairs.get(value)
    const back = this.#backs.get(counterpart)
    if (known === undefined && back === undefined) {
      this.#pairs.set(value, counterpart)
      this.#backs.set(counterpart, value)
    } else if (known !== counterpart || back !== value) return [`${kind} ${value}: ${known} before, ${counterpart} now`]
    return []
  }

  #correspondIndex(ours: number, theirs: number): string[] {
    const [early, earlyToo] = [ours < this.#ours.begin, theirs < this.#theirs.begin]
    if (early && earlyToo && ours > 1 && theirs > 1) return []
    const wrong = this.#indexes.find((pair) => Math.sign(pair.ours - ours) !== Math.sign(pair.theirs - theirs))
    if (wrong !== undefined) return [`index ${ours} and ${theirs}, though ${wrong.ours} corresponds to ${wrong.theirs}`]
    if (!this.#indexes.some((pair) => pair.ours === ours)) this.#indexes.push({ ours, theirs })
    return []
  }
}

function isLoose({ url, loose }: Request): boolean {
  return loose === true || MOVES.test(url) || OWN_INDEX.test(url)
}

function told(request: Request, ours: string, theirs: string, mismatches: string[] = []): string {
  if (mismatches.length > 0) return [titleOf(request), ...mismatches].join('\n  ')
  return `${titleOf(request)}\n  ours:   ${excerpt(ours, theirs)}\n  theirs: ${excerpt(theirs, ours)}`
}

/** From a little before the first difference. */
function excerpt(text: string, other: string): string {
  let at = 0
  while (at < text.length && text[at] === other[at]) at += 1
  const from = at < 300 ? 0 : at - 150
  return JSON.stringify(text.slice(from, at + 250))
}
