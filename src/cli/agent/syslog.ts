/**
 * The agent's log for syslog, in the form and with the priorities that Consul gives it. Lines wait while nobody takes them:
 * syslog may start later than the agent, or anew. Source: Consul's logging/logger.go, logging/syslog.go; go-syslog.
 */
import type { Level } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { openDatagrams, systemLibrary } from '../../host/net/unix-datagram.ts'
import { openLogger } from './syslog-program.ts'

const FACILITIES: Record<string, number> = Object.fromEntries(
  'KERN USER MAIL DAEMON AUTH SYSLOG LPR NEWS UUCP CRON AUTHPRIV FTP'.split(' ').map((name, code) => [name, code]),
)
for (let i = 0; i < 8; i++) FACILITIES[`LOCAL${i}`] = 16 + i
const SEVERITIES: Record<Level, number> = { trace: 7, debug: 6, info: 5, warn: 4, error: 3 }
const TAG = 'consul'
const SOCKETS = ['/dev/log', '/var/run/syslog', '/var/run/log']
/** The system takes no datagram much longer than 200 kB, and whoever reads syslog wants none. */
const LINE_BYTES_MAX = 64 * 1024
/** Of lines that wait; beyond, the oldest go. */
const WAITING_BYTES_MAX = 1024 * 1024
/** A full queue is read in a moment, and a syslog that starts is not waited for much longer than that. */
const RETRY_MS = 1000

export interface Syslog {
  write(line: string, level: Level): void
  close(): void
}

export interface SyslogParts {
  facility: string
  /** Told when lines wait in vain, or cannot go there at all. */
  failed(why: string): void
  clock(): number
  /** @returns what cancels it */
  after(ms: number, run: () => void): () => void
  /** The first of them that takes a line gets it. */
  sockets?: readonly string[]
}

/** @throws Error for a facility that there is not */
export function openSyslog(parts: SyslogParts): Syslog {
  const facility = FACILITIES[parts.facility.toUpperCase()]
  if (facility === undefined) throw new Error(`invalid syslog facility: ${parts.facility}`)
  const library = systemLibrary()
  if (library === undefined) return openLogger(parts.facility, `${TAG}[${process.pid}]`, parts.failed)
  return openSender({ ...parts, number: facility, socket: openDatagrams(library) })
}

function openSender(parts: SyslogParts & { number: number; socket: ReturnType<typeof openDatagrams> }): Syslog {
  const { number, socket, sockets = SOCKETS, failed, clock, after } = parts
  const waiting: Uint8Array[] = []
  let waitingBytes = 0
  let retry: (() => void) | undefined
  let told = false

  const sent = (bytes: Uint8Array) => sockets.some((path) => socket.send(path, bytes))

  function drain(): void {
    const before = waiting.length
    for (let next = waiting[0]; next !== undefined && sent(next); next = waiting[0]) {
      waitingBytes -= next.length
      waiting.shift()
    }
    retry = waiting.length === 0 ? undefined : after(RETRY_MS, drain)
    // A queue that is merely full moves on.
    const stuck = waiting.length === before
    if (stuck && !told) failed(`nobody takes it at ${sockets.join(', ')}; the last lines wait until somebody does`)
    told = stuck
  }

  return {
    write(line, level) {
      const head = `<${number * 8 + SEVERITIES[level]}>${stamp(clock())} ${TAG}[${process.pid}]: `
      const bytes = Buffer.from(`${head}${withoutTime(line)}\n`).subarray(0, LINE_BYTES_MAX)
      try {
        if (retry === undefined && sent(bytes)) return
      } catch (error) {
        return failed(messageOf(error))
      }
      waiting.push(bytes)
      waitingBytes += bytes.length
      while (waitingBytes > WAITING_BYTES_MAX) waitingBytes -= waiting.shift()?.length ?? waitingBytes
      retry ??= after(RETRY_MS, drain)
    },
    close() {
      for (const bytes of waiting) if (!sent(bytes)) break
      retry?.()
      socket.close()
    },
  }
}

/** Syslog has a time and a severity of its own. A line in JSON stays whole. */
function withoutTime(line: string): string {
  return line.replace(/^\d\S+ \[[A-Z]+\] +/, '')
}

const MONTHS = 'Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec'.split(' ')

/** `Jan  2 15:04:05`, in local time. */
function stamp(at: number): string {
  const date = new Date(at)
  return `${MONTHS[date.getMonth()]} ${String(date.getDate()).padStart(2)} ${date.toTimeString().slice(0, 8)}`
}
