/**
 * Collects every error that a client saw or a process logged, and finds the unexpected ones. An error is tolerated only
 * if a window overlaps it in time and lists its text. A disruption opens a window, and so does a spontaneous election,
 * which an overloaded machine can cause at any time.
 */
import { REPEAT_INTERVAL_MS } from '../../../src/base/logging/repeated-errors.ts'

/** What a client or an agent may report while the cluster has no leader or changes it. */
export const ELECTION_ERRORS = [
  /No cluster leader|leadership lost|node is not the leader|leadership transfer in progress/i,
  /Not ready to serve consistent reads|Raft leader not found in server lookup mapping/,
  /peer has newer term, stopping replication/,
  /CA is uninitialized|CA has not finished initializing/,
]

/** Additional errors while a server is dead or frozen. */
export const OUTAGE_ERRORS = [
  ...ELECTION_ERRORS,
  /connection refused|connection reset|broken pipe|\bEOF\b|i\/o timeout|ECONNREFUSED|ECONNRESET|EPIPE/i,
  /stream reset|the server closed the stream|session shutdown|the server has failed|rpc error getting client|connection (was )?closed/,
  /raft: failed to (appendEntries|heartbeat|install|send snapshot|make requestVote)|memberlist: Push\/Pull with/,
  /http2: (client conn|server sent GOAWAY|no cached connection)|use of closed network connection/,
  /TLS handshake failed.*(timed out|socket disconnected)/,
  // Autopilot removes a server that is slow to return, and with it the server's node.
  /^wrong DNS statuses: server-\d\.node\.consul NXDOMAIN$/,
  // Exit codes of curl: connect, HTTP/2 framing, partial response, TLS handshake, empty reply, send, receive, HTTP/2
  // stream.
  /curl: \((7|16|18|35|52|55|56|92)\)/,
]

/** How long before and after an election's log line its errors may appear. */
const ELECTION_MARGIN_MS = 10_000
const ELECTION_LINE = /entering candidate state|cluster leadership lost/
/** Such a line ends an interval, and counts the errors that were not logged in it. */
const SUMMARY_LINE = / omitted=\d+$/

interface Span {
  from: number
  to: number
}

interface Failure extends Span {
  source: string
  message: string
}

interface Window extends Span {
  patterns: RegExp[]
}

export class ErrorLog {
  readonly unexpected: string[] = []
  toleratedCount = 0
  private pending: Failure[] = []
  private readonly windows: Window[] = []
  private readonly expectedLogs: RegExp[] = []
  private readonly now: () => number

  constructor(now = Date.now) {
    this.now = now
  }

  /** @param from when the failed operation began */
  add(source: string, message: string, from = this.now()): void {
    this.pending.push({ source, message, from, to: this.now() })
  }

  /** Takes a line of output. Agents and sidecars log to stdout; stderr carries Node's own warnings and crashes. */
  logged(source: string, line: string, stream: 'stdout' | 'stderr'): void {
    if (ELECTION_LINE.test(line)) {
      const now = this.now()
      this.windows.push({ from: now - ELECTION_MARGIN_MS, to: now + ELECTION_MARGIN_MS, patterns: ELECTION_ERRORS })
    }
    if (stream === 'stdout' && !line.includes('[ERROR]')) return
    if (this.expectedLogs.some((pattern) => pattern.test(line))) return
    const message = line.trim()
    this.add(source, message, this.now() - (SUMMARY_LINE.test(message) ? REPEAT_INTERVAL_MS : 0))
  }

  /** Log lines that are never errors. */
  expectLogs(patterns: RegExp[]): void {
    this.expectedLogs.push(...patterns)
  }

  /** Opens a window. @returns a function that closes it after a grace period */
  tolerate(patterns: RegExp[]): (graceMs: number) => void {
    const window = { from: this.now(), to: Number.POSITIVE_INFINITY, patterns }
    this.windows.push(window)
    return (graceMs) => {
      window.to = this.now() + graceMs
    }
  }

  /**
   * @param final also judges recent errors, which an election's log line could still explain
   * @returns the newly found unexpected errors
   */
  judge(final = false): string[] {
    const cutoff = final ? Number.POSITIVE_INFINITY : this.now() - ELECTION_MARGIN_MS
    const due = this.pending.filter(({ to }) => to <= cutoff)
    this.pending = this.pending.filter(({ to }) => to > cutoff)
    const found = due
      .filter((failure) => !this.isTolerated(failure))
      .map(({ source, message, to }) => `${new Date(to).toISOString()} ${source}: ${message}`)
    this.toleratedCount += due.length - found.length
    for (const line of found) this.unexpected.push(line)
    return found
  }

  private isTolerated({ from, to, message }: Failure): boolean {
    return this.windows.some(
      (window) => window.from <= to && from <= window.to && window.patterns.some((pattern) => pattern.test(message)),
    )
  }
}
