/**
 * Sends the same requests to Proconsul and Consul and compares the responses. Status, headers and body must be equal;
 * IDs must map one to one, indexes must have the same order, and ports are masked. Accepted differences are listed only
 * in known-differences.ts. The Consul side may be a recording.
 */
import { setTimeout as delay } from 'node:timers/promises'
import type { AgentProcess } from '../../support/process.ts'
import { type IgnoredField, withoutIgnoredFields } from './ignored-fields.ts'
import type { KnownDifference } from './known-differences.ts'
import { type Atom, type Comparable, comparable, isRandomError, isShuffled, sameText, without } from './normalize.ts'
import type { RawResponse } from './raw-http.ts'
import { Recorder, Recording } from './recording.ts'
import { type Request, titleOf } from './request-table.ts'
import { Live } from './targets.ts'

/** How long the two sides may take to agree after a write with asynchronous effects. */
const SETTLE_MS = 30_000
const SETTLE_POLL_MS = 20
/**
 * Maximum retries for a response that Consul chooses at random (which of two services an error names, or a shuffled
 * order). That many misses in a row are very unlikely.
 */
const RANDOM_RETRIES_MAX = 60

/** Endpoints whose index advances asynchronously in each agent, so it is not compared. */
const ASYNC_INDEX = /^\/v1\/coordinate\//
/**
 * Endpoints whose indexes differ by design. Since 1.16, Consul's node list index advances with every service, and a
 * single node's only with that node. Proconsul's list index advances with nodes, and a single node's with the catalog,
 * which misses no change and causes fewer spurious wakeups. Consul's startup writes also advance the index of config
 * entries and of everything derived from them. Its index of `/v1/catalog/connect` ignores the proxies.
 */
const OWN_INDEX =
  /^\/v1\/(catalog\/(nodes|node|node-services|connect|gateway-services)\b|connect\/intentions|config|discovery-chain|operator)/

export class SideBySide {
  readonly #ours: Live
  readonly #theirs: Live | Recording
  readonly #explained: readonly KnownDifference[]
  readonly #withExplicit: readonly KnownDifference[]
  readonly #withEquivalents: readonly KnownDifference[]
  readonly #recorder = new Recorder()
  readonly #comparedUrls = new Set<string>()
  /** The ignored fields that occurred. */
  readonly smoothed = new Set<IgnoredField>()
  /** The known differences that occurred. */
  readonly used = new Set<KnownDifference>()
  /** Maps Proconsul's IDs and hashes to Consul's, and back. */
  readonly #pairs = new Map<string, string>()
  readonly #reversePairs = new Map<string, string>()
  /** Corresponding indexes, which must be ordered alike on both sides. */
  readonly #indexes: { ours: number; theirs: number }[] = [{ ours: 1, theirs: 1 }]
  /** Called with every response of both sides. */
  onResponse: (sideName: 'ours' | 'theirs', sent: Request, response: RawResponse) => void = () => {}

  /**
   * @param kind the role of both agents
   * @param token a management token, if ACLs are enabled
   */
  constructor(
    ours: AgentProcess,
    theirs: AgentProcess | Recording,
    explained: readonly KnownDifference[],
    kind: 'server' | 'client' = 'server',
    token?: string,
  ) {
    this.#ours = new Live(ours, kind, token)
    this.#theirs = theirs instanceof Recording ? theirs : new Live(theirs, kind, token)
    this.#explained = explained
    this.#withExplicit = explained.filter((each) => each.explicit !== undefined)
    this.#withEquivalents = explained.filter((each) => each.equivalent !== undefined)
  }

  /** Waits until both agents have finished their startup writes. */
  async begin(): Promise<void> {
    for (const side of [this.#ours, this.#theirs]) if (side instanceof Live) await side.settle()
  }

  /** Sends the requests to both sides in order, and returns the unexplained differences. */
  async differences(requests: readonly Request[]): Promise<string[]> {
    const found: string[] = []
    for (const request of requests) found.push(...(await this.#differences(request)))
    return found
  }

  /** Saves Consul's responses so far as the recording of a request table. */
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
      return [
        `${titleOf(request)}\n  is not in the recording: record it again, as described at the top of differential.test.ts`,
      ]
    }
    /** Consul's distinct responses. */
    const seen = new Map<string, RawResponse>()
    for (let retries = 0; ;) {
      const found: string[] = []
      const [ours, responses] = await Promise.all([
        this.#responseOf('ours', this.#ours, request, found),
        recorded ?? this.#responseOf('theirs', this.#theirs as Live, request, found).then((response) => [response]),
      ])
      const theirs = responses.find((response) => sameText(this.#comparable(request, ours, response))) ?? responses[0]!
      const same = this.#equivalent(request, this.#comparable(request, ours, theirs))
      if (request.settles && Date.now() < deadline && !same && !this.#explain(request, ours, theirs)) {
        await delay(SETTLE_POLL_MS)
        continue
      }
      const isRandom = isRandomError(request, ours, theirs) || isShuffled(request, ours, theirs)
      if (isRandom) seen.set(comparable(request, theirs, this.#theirs.ports).text, theirs)
      if (isRandom && ++retries < RANDOM_RETRIES_MAX && !same) continue
      if (recorded !== undefined) this.onResponse('theirs', request, theirs)
      this.#recorder.add(request, isRandom ? [...seen.values()] : [theirs])
      const accepted = await this.#afterExplicit(request, ours, theirs)
      found.push(...this.#compare(request, accepted, await this.#afterEquivalent(request, ours, theirs)))
      this.#comparedUrls.add(request.url)
      return found
    }
  }

  /** Our response to the explicit form of a write that only Consul accepts; otherwise `ours`. */
  async #afterExplicit(request: Request, ours: RawResponse, theirs: RawResponse): Promise<RawResponse> {
    const explicit = this.#explain(request, ours, theirs, this.#withExplicit)?.explicit?.(request)
    return explicit === undefined ? ours : (await this.#ours.send(explicit)).response
  }

  /** Consul's response to the equivalent of a write that only Proconsul accepts; otherwise `theirs`. */
  async #afterEquivalent(request: Request, ours: RawResponse, theirs: RawResponse): Promise<RawResponse> {
    if (this.#theirs instanceof Recording) return theirs
    const known = this.#explain(request, ours, theirs, this.#withEquivalents)
    const equivalent = known?.equivalent?.(request, theirs)
    if (equivalent === undefined) return theirs
    return this.#afterEquivalent(equivalent, ours, (await this.#theirs.send(equivalent)).response)
  }

  async #responseOf(sideName: 'ours' | 'theirs', side: Live, request: Request, found: string[]): Promise<RawResponse> {
    const { sent, response, problems } = await side.send(request)
    this.onResponse(sideName, sent, response)
    found.push(...problems.map((problem) => `${titleOf(sent)}\n  ${sideName} ${problem}`))
    return response
  }

  #comparable(request: Request, ours: RawResponse, theirs: RawResponse): [Comparable, Comparable] {
    return [comparable(request, ours, this.#ours.ports), comparable(request, theirs, this.#theirs.ports)]
  }

  #compare(request: Request, ours: RawResponse, theirs: RawResponse): string[] {
    const [one, other] = this.#comparable(request, ours, theirs)
    const same = sameText([one, other])
    const mismatches = same
      ? one.atoms.flatMap((atom, i) => this.#correspond(atom, other.atoms[i]!, isLoose(request)))
      : []
    if (same && mismatches.length === 0) return []
    if (!same && this.#equivalent(request, [one, other])) return []
    if (this.#explain(request, ours, theirs)) return []
    const display = ({ text }: Comparable) => withoutIgnoredFields(`${request.method} ${request.url}`, text, new Set())
    return [formatDifference(request, display(one), display(other), mismatches)]
  }

  /** Whether the responses are equal apart from ignored fields. */
  #equivalent(request: Request, [one, other]: [Comparable, Comparable]): boolean {
    if (one.text === other.text) return true
    const title = `${request.method} ${request.url}`
    const used = new Set<IgnoredField>()
    if (withoutIgnoredFields(title, one.text, used) !== withoutIgnoredFields(title, other.text, used)) return false
    for (const each of used) this.smoothed.add(each)
    return true
  }

  #explain(
    request: Request,
    ours: RawResponse,
    theirs: RawResponse,
    among = this.#explained,
  ): KnownDifference | undefined {
    const found = among.find(({ request: sent, applies, isFirstOnly, exceptHeaders }) => {
      if (isFirstOnly && this.#comparedUrls.has(request.url)) return false
      if (!sent.test(`${request.method} ${request.url}`) || applies?.(ours, theirs, request) === false) return false
      return (
        exceptHeaders === undefined ||
        this.#equivalent(
          request,
          this.#comparable(request, without(ours, exceptHeaders), without(theirs, exceptHeaders)),
        )
      )
    })
    if (found !== undefined) this.used.add(found)
    return found
  }

  #correspond({ kind, value }: Atom, { value: counterpart }: Atom, loose = false): string[] {
    if (kind === 'index' && loose) return []
    if (kind === 'index') return this.#correspondIndex(Number(value), Number(counterpart))
    const known = this.#pairs.get(value)
    const back = this.#reversePairs.get(counterpart)
    if (known === undefined && back === undefined) {
      this.#pairs.set(value, counterpart)
      this.#reversePairs.set(counterpart, value)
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
  return loose === true || ASYNC_INDEX.test(url) || OWN_INDEX.test(url)
}

function formatDifference(request: Request, ours: string, theirs: string, mismatches: string[] = []): string {
  if (mismatches.length > 0) return [titleOf(request), ...mismatches].join('\n  ')
  return `${titleOf(request)}\n  ours:   ${excerpt(ours, theirs)}\n  theirs: ${excerpt(theirs, ours)}`
}

/** An excerpt that starts shortly before the first difference. */
function excerpt(text: string, other: string): string {
  let at = 0
  while (at < text.length && text[at] === other[at]) at += 1
  const from = at < 300 ? 0 : at - 150
  return JSON.stringify(text.slice(from, at + 250))
}
