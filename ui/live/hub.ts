/**
 * Merges the live reads of all tabs into a few `/v1/follow` streams. A browser opens only six HTTP/1.1 connections to a
 * host, for all tabs together, so a stream per tab would leave none for writes and page loads.
 */
import { type FollowedRead, parseEvents } from '../../src/api/watching/follow-many.ts'

/** Everything that a tab wants to read. It replaces the tab's previous subscription. */
export interface Subscription {
  token: string
  urls: readonly string[]
}

export type HubMessage =
  | { kind: 'result'; token: string; result: FollowedRead }
  /** Sent on each change of the connection, and in reply to each subscription. */
  | { kind: 'connection'; connected: boolean }

export type Tab = (message: HubMessage) => void

/** The agent's limit for one stream. */
const READS_MAX = 32
/** Keeps a request line below the 8 KB that reverse proxies accept by default. */
const QUERY_CHARS_MAX = 7000
/** Half of the browser's connections. If more streams are needed, they take turns. */
const STREAMS_MAX = 3
const TURN_MS = 1000
/** Reconnect backoff; the last delay repeats. */
const BACKOFF_MS = [200, 500, 1000, 2000]
/** The agent's refusals of a page. A proxy's 403 is a lost connection. */
const FORBIDDEN_STREAM = /^(?:rpc error making call: )*(?:Request refused|Permission denied|ACL not found)/
/** The agent sends a keepalive every 10 seconds. A frozen agent or a lost route never closes the connection. */
const IDLE_TIMEOUT_MS = 25_000

interface Read {
  token: string
  url: string
  /** The position from which the read resumes. */
  mark: string
  last?: FollowedRead
  /** The agent rejects every stream that has this URL. */
  isRefused?: true
  tabs: Set<Tab>
}

/** The reads of one stream. They share a token. */
type Group = readonly Read[]

const keyOf = (token: string, url: string) => `${token}\n${url}`
const parameterOf = ({ url }: Read) => `url=${encodeURIComponent(url)}`

export class Hub {
  readonly #apiRoot: string
  readonly #tabs = new Map<Tab, Set<Read>>()
  readonly #reads = new Map<string, Read>()
  readonly #streams = new Map<Group, AbortController>()
  #connected = true
  #turn = 0
  #turnTimer: ReturnType<typeof setTimeout> | undefined

  constructor(apiRoot: string) {
    this.#apiRoot = apiRoot
  }

  /** Sends the tab the latest result of each read that is new to it, and then every change. */
  subscribe(tab: Tab, { token, urls }: Subscription): void {
    const wanted = new Set(urls.map((url) => this.#readOf(token, url)))
    for (const read of this.#tabs.get(tab) ?? []) {
      if (wanted.has(read)) continue
      read.tabs.delete(tab)
      if (read.tabs.size === 0) this.#reads.delete(keyOf(read.token, read.url))
    }
    for (const read of wanted) {
      if (read.tabs.has(tab)) continue
      read.tabs.add(tab)
      if (read.last !== undefined) tab({ kind: 'result', token, result: read.last })
    }
    if (wanted.size === 0) this.#tabs.delete(tab)
    else this.#tabs.set(tab, wanted)
    tab({ kind: 'connection', connected: this.#connected })
    this.#reconcile()
  }

  #readOf(token: string, url: string): Read {
    const read = this.#reads.get(keyOf(token, url)) ?? { token, url, mark: '', tabs: new Set() }
    this.#reads.set(keyOf(token, url), read)
    return read
  }

  /** Opens and closes streams to match the reads. A stream whose reads are unchanged stays open. */
  #reconcile(): void {
    const groups = groupsOf(
      [...this.#reads.values()].filter(({ last, isRefused }) => !isRefused && last?.Kind !== 'too-large'),
    )
    let due = groups
    if (groups.length > STREAMS_MAX) {
      due = Array.from({ length: STREAMS_MAX }, (_, i) => groups[(this.#turn + i) % groups.length]!)
      this.#turnTimer ??= setTimeout(() => {
        this.#turnTimer = undefined
        this.#turn++
        this.#reconcile()
      }, TURN_MS)
    }
    for (const [group, stream] of this.#streams) {
      if (due.some((other) => isSame(group, other))) continue
      stream.abort()
      this.#streams.delete(group)
    }
    for (const group of due) {
      if ([...this.#streams.keys()].some((other) => isSame(group, other))) continue
      const stream = new AbortController()
      this.#streams.set(group, stream)
      void this.#follow(group, stream.signal)
    }
  }

  async #follow(group: Group, signal: AbortSignal): Promise<void> {
    for (let failures = 0; !signal.aborted; failures++) {
      const attempt = new Attempt(signal)
      try {
        const body = await this.#open(group, attempt.signal)
        this.#setConnected(true)
        if (body !== undefined) {
          failures = 0
          // The agent ends a stream when it stops, or when this client is too slow. The next one resumes from the marks.
          await this.#receive(group, body, attempt)
        }
      } catch {
        if (!signal.aborted) this.#setConnected(false)
      }
      attempt.abort()
      if (signal.aborted) return
      await new Promise((done) => setTimeout(done, BACKOFF_MS[Math.min(failures, BACKOFF_MS.length - 1)]))
    }
  }

  /** @returns undefined if the agent forbids the whole stream, which then fails each of its reads */
  async #open(group: Group, signal: AbortSignal): Promise<ReadableStream<Uint8Array<ArrayBuffer>> | undefined> {
    const { token } = group[0]!
    const headers: Record<string, string> = { 'Last-Event-ID': group.map(({ mark }) => mark).join(',') }
    if (token !== '') headers['X-Consul-Token'] = token
    const response = await fetch(`${this.#apiRoot}/v1/follow?${group.map(parameterOf).join('&')}`, { headers, signal })
    if (response.ok && response.body !== null) return response.body
    const error = await response.text()
    if (response.status === 403 && FORBIDDEN_STREAM.test(error)) {
      for (const { url } of group) this.#publish(group, { Url: url, Kind: 'failure', Body: error, mark: '' })
      return undefined
    }
    // One tab's URL, such as that of the key `../../a`, must not stop the reads of the others.
    const refused = response.status === 400 && group.find(({ url }) => error.includes(JSON.stringify(url)))
    if (refused) {
      refused.isRefused = true
      this.#publish(group, { Url: refused.url, Kind: 'failure', Body: error, mark: '' })
      this.#reconcile()
    }
    throw new Error(error)
  }

  async #receive(group: Group, body: ReadableStream<Uint8Array<ArrayBuffer>>, attempt: Attempt): Promise<void> {
    const reader = body.pipeThrough(new TextDecoderStream()).getReader()
    for (let text = ''; ;) {
      const { value, done } = await reader.read()
      attempt.signal.throwIfAborted()
      if (done) return
      attempt.resetTimeout()
      const { reads, rest } = parseEvents(text + value)
      text = rest
      for (const result of reads) this.#publish(group, result)
    }
  }

  #publish(group: Group, result: FollowedRead): void {
    const at = group.findIndex(({ url }) => url === result.Url)
    const read = group[at]
    if (read === undefined) return
    read.mark = result.mark.split(',')[at] ?? ''
    read.last = result
    for (const tab of read.tabs) tab({ kind: 'result', token: read.token, result })
  }

  #setConnected(connected: boolean): void {
    if (this.#connected === connected) return
    this.#connected = connected
    for (const tab of this.#tabs.keys()) tab({ kind: 'connection', connected })
  }
}

/** One connection of a stream. It is aborted with the stream, or when it has been idle for too long. */
class Attempt {
  readonly #controller = new AbortController()
  readonly signal = this.#controller.signal
  #timer: ReturnType<typeof setTimeout> | undefined

  constructor(stream: AbortSignal) {
    stream.addEventListener('abort', () => this.abort(), { signal: this.signal })
    this.resetTimeout()
  }

  resetTimeout(): void {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.abort(), IDLE_TIMEOUT_MS)
  }

  abort(): void {
    clearTimeout(this.#timer)
    this.#controller.abort()
  }
}

function groupsOf(reads: readonly Read[]): Group[] {
  const groups: Read[][] = []
  const unfilled = new Map<string, { group: Read[]; chars: number }>()
  for (const read of reads) {
    const chars = parameterOf(read).length + 1
    let last = unfilled.get(read.token)
    if (last === undefined || last.group.length === READS_MAX || last.chars + chars > QUERY_CHARS_MAX) {
      last = { group: [], chars: 0 }
      groups.push(last.group)
      unfilled.set(read.token, last)
    }
    last.group.push(read)
    last.chars += chars
  }
  return groups
}

function isSame(a: Group, b: Group): boolean {
  return a.length === b.length && a.every((read, i) => read === b[i])
}
