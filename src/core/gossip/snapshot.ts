/**
 * Formats and parses Serf's snapshot file, which records the live members and their addresses, the Lamport clocks, and
 * whether this node left. File I/O and compaction are in agent/network/gossip/serf-snapshot.ts. Source:
 * docs/internals/serf.md.
 */

/** A member that was alive when the file was last written; `address` as in `10.0.0.1:8301`, `[::1]:8301`. */
export interface PreviousNode {
  name: string
  address: string
}

/** The last Lamport times handled. */
export interface Clocks {
  member: number
  event: number
  query: number
}

export interface ReplayMessage {
  level: 'info' | 'warn'
  message: string
}

const CLOCK_LINES = [
  ['clock: ', 'member'],
  ['event-clock: ', 'event'],
  ['query-clock: ', 'query'],
] as const

/** The file is compacted above this size or above `BYTES_PER_NODE` per live member, whichever is larger. */
const SIZE_MIN = 128 * 1024
const BYTES_PER_NODE = 256
const INTEGER = /^\d{1,20}$/

export class SnapshotLog {
  readonly #alive = new Map<string, string>()
  readonly #rejoinAfterLeave: boolean
  #clocks: Clocks = { member: 0, event: 0, query: 0 }
  #left = false
  #atLeave: PreviousNode[] = []

  /** @param rejoinAfterLeave whether a node that left rejoins on restart */
  constructor(rejoinAfterLeave: boolean) {
    this.#rejoinAfterLeave = rejoinAfterLeave
  }

  get clocks(): Clocks {
    return this.#clocks
  }

  get alive(): PreviousNode[] {
    return Array.from(this.#alive, ([name, address]) => ({ name, address }))
  }

  /** The live members, or if this node has left and found none since, those that it left. */
  get lastMembers(): PreviousNode[] {
    return this.#alive.size > 0 ? this.alive : this.#atLeave
  }

  /** Size above which the file should be compacted, by rewriting it with `serialize`. */
  get bytesMax(): number {
    return Math.max(SIZE_MIN, this.#alive.size * BYTES_PER_NODE)
  }

  /** Replays a file's content, ignoring an incomplete last line. @returns messages to log */
  replay(text: string): ReplayMessage[] {
    const messages: ReplayMessage[] = []
    const lines = text.split('\n')
    lines.pop()
    for (const line of lines) {
      const message = this.#replayLine(line)
      if (message !== undefined) messages.push(message)
    }
    return messages
  }

  /** @returns the text to append to the file */
  joined(name: string, address: string): string {
    // Names come from peers and must not inject lines.
    if (this.#left || name.includes('\n')) return ''
    this.#alive.set(name, address)
    return `alive: ${name} ${address}\n`
  }

  removed(name: string): string {
    if (this.#left || !this.#alive.delete(name)) return ''
    return `not-alive: ${name}\n`
  }

  advanceClocks(now: Clocks): string {
    if (this.#left) return ''
    let lines = ''
    for (const [prefix, clock] of CLOCK_LINES) {
      if (now[clock] <= this.#clocks[clock]) continue
      this.#clocks = { ...this.#clocks, [clock]: now[clock] }
      lines += `${prefix}${now[clock]}\n`
    }
    return lines
  }

  /**
   * Records the leave; nothing is appended afterwards. The members stay in the file, and the next start decides whether
   * to rejoin them.
   */
  leave(): string {
    if (this.#left) return ''
    this.#left = true
    return 'leave\n'
  }

  /** Returns the compacted content of the file. */
  serialize(): string {
    let lines = ''
    for (const [name, address] of this.#alive) lines += `alive: ${name} ${address}\n`
    for (const [prefix, clock] of CLOCK_LINES) lines += `${prefix}${this.#clocks[clock]}\n`
    return this.#left ? `${lines}leave\n` : lines
  }

  #replayLine(line: string): ReplayMessage | undefined {
    if (line.startsWith('alive: ')) {
      const at = line.lastIndexOf(' ')
      if (at < 'alive: '.length) return { level: 'warn', message: `serf: Failed to parse address: ${line}` }
      this.#alive.set(line.slice('alive: '.length, at), line.slice(at + 1))
    } else if (line.startsWith('not-alive: ')) this.#alive.delete(line.slice('not-alive: '.length))
    else if (line === 'leave') {
      if (this.#rejoinAfterLeave) return { level: 'info', message: 'serf: Ignoring previous leave in snapshot' }
      this.#atLeave = this.alive
      this.#alive.clear()
      this.#clocks = { member: 0, event: 0, query: 0 }
    } else if (!line.startsWith('#') && !line.startsWith('coordinate: ')) return this.#replayClock(line)
    return undefined
  }

  #replayClock(line: string): ReplayMessage | undefined {
    const found = CLOCK_LINES.find(([prefix]) => line.startsWith(prefix))
    if (found === undefined) return { level: 'warn', message: `serf: Unrecognized snapshot line: ${line}` }
    const [prefix, clock] = found
    const time = line.slice(prefix.length)
    if (!INTEGER.test(time) || !Number.isSafeInteger(Number(time))) {
      return {
        level: 'warn',
        message: `serf: Failed to convert ${prefix.slice(0, -2).replace('-', ' ')} time: ${time}`,
      }
    }
    this.#clocks = { ...this.#clocks, [clock]: Number(time) }
    return undefined
  }
}
