/**
 * Numbers as lines to statsd and dogstatsd (datagrams) and statsite (a stream): each value of a sample, what was added to a
 * counter since the last lines went out, gauges once an interval. Forms: github.com/statsd/statsd docs/metric_types.md, docs.datadoghq.com (DogStatsD datagrams).
 */

import { isIP } from 'node:net'
import { type Limit, limitReporter } from '../../base/limits.ts'
import { messageOf } from '../../base/message-of.ts'
import { INTERVAL_MS, type Registry, type Series } from '../../base/metrics.ts'
import type { Address, Cancel, Host, UdpPort } from '../../host/host.ts'
import { openDatagrams, systemLibrary, unixAddress } from '../../host/net/unix-datagram.ts'

/** Lines are gathered into one datagram that any network carries whole, and sent this often. */
const DATAGRAM_BYTES_MAX = 1400
const FLUSH_MS = 100
/** The addresses of a name may change: it is looked up again this often, and as long as it is not found. */
const LOOKUP_MS = 30_000
/** After a connection that could not be had, as in github.com/armon/go-metrics. */
const REDIAL_MS = 5_000

const KINDS = { counter: 'c', sample: 'ms', gauge: 'g' }

/** What stands before a value on its line, and behind it. */
interface Frame {
  /** Of the series, when this was made: it may get another. */
  name: string
  head: string
  tail: string
}
/** A series on its way out. */
interface Outgoing extends Frame {
  /** What was added to a counter and is not sent yet. */
  sum: number
}
/** Durations are told to the microsecond: more would only be longer. */
const ROUNDING = 1000
type Form = (series: Series) => Frame

/** Labels become parts of the name, since plain statsd has none. */
export function statsdForm({ name, kind, labels }: Series): Frame {
  const parts = [name, ...Object.values(labels)].map((part) => part.replaceAll(/[:\s|@]/g, '_'))
  return { name, head: `${parts.join('.')}:`, tail: `|${KINDS[kind]}\n` }
}

/** Labels are tags. The host's name is none of the gauge's: the DogStatsD server tells it. */
export function dogstatsdForm(tags: readonly string[]): Form {
  const clean = (text: string) => text.replaceAll(/[:,\s|]/g, '_')
  return ({ name, common, kind, labels }) => {
    const own = Object.entries(labels).map(([key, text]) => (text === '' ? clean(key) : `${clean(key)}:${clean(text)}`))
    const all = [...tags.map((tag) => tag.replaceAll(/[\s|]/g, '_')), ...own]
    const suffix = all.length === 0 ? '' : `|#${all.join(',')}`
    return { name, head: `${common.replaceAll(/[:\s|@]/g, '_')}:`, tail: `|${KINDS[kind]}${suffix}\n` }
  }
}

/** Gathers lines, and hands them over by the datagram. */
function gather(registry: Registry, host: Host, form: Form, send: (lines: string) => void): () => void {
  const known = new WeakMap<Series, Outgoing>()
  /** Counters that were added to. */
  const counted: Outgoing[] = []
  let lines = ''
  let cancelFlush: Cancel | undefined
  const write = ({ head, tail }: Frame, value: number) => {
    const line = `${head}${value}${tail}`
    if (lines.length + line.length > DATAGRAM_BYTES_MAX) {
      send(lines)
      lines = ''
    }
    lines += line
  }
  const flush = () => {
    cancelFlush?.()
    cancelFlush = undefined
    for (const counter of counted) {
      write(counter, counter.sum)
      counter.sum = 0
    }
    counted.length = 0
    if (lines !== '') send(lines)
    lines = ''
  }
  const add = (series: Series, value: number) => {
    let outgoing = known.get(series)
    if (outgoing === undefined || outgoing.name !== series.name) {
      outgoing = { ...form(series), sum: 0 }
      known.set(series, outgoing)
    }
    if (series.kind === 'counter') {
      if (outgoing.sum === 0) counted.push(outgoing)
      outgoing.sum += value
    } else write(outgoing, series.kind === 'gauge' ? value : Math.round(value * ROUNDING) / ROUNDING)
    cancelFlush ??= host.wake(host.now() + FLUSH_MS, flush)
  }
  registry.tap(add)
  let cancelGauges: Cancel = () => {}
  const levels = () => {
    for (const series of registry.series()) {
      const value = series.kind === 'gauge' ? series.read() : Number.NaN
      if (!Number.isNaN(value)) add(series, value)
    }
    cancelGauges = host.wake(host.now() + INTERVAL_MS, levels)
  }
  levels()
  return () => {
    cancelGauges()
    flush()
    cancelFlush?.()
  }
}

/**
 * @param patient a name that is not found is looked for again and again; else that is a reason not to start
 * @returns sends the rest and ends it
 */
export async function sendDatagrams(
  registry: Registry,
  host: Host,
  { address, form, patient }: { address: string; form: Form; patient: boolean },
): Promise<() => void> {
  const to = addressOf(address)
  let port: UdpPort | undefined
  let target: Address | undefined
  let stopped = false
  let cancelLookup: Cancel = () => {}

  async function find(): Promise<void> {
    const found = isIP(to.host) === 0 ? ((await host.lookup?.(to.host)) ?? [])[0] : to.host
    if (found === undefined) throw new Error(`no address of ${to.host}`)
    if (port === undefined || isIP(found) !== isIP(target?.host ?? '')) {
      void port?.close()
      port = undefined
      port = await host.udp({ host: isIP(found) === 6 ? '::' : '0.0.0.0', port: 0 }, () => {})
    }
    if (stopped) void port.close()
    target = { host: found, port: to.port }
  }

  /** Whoever was found stays until another is. */
  const lookAgain = () => {
    if (stopped) return
    cancelLookup = host.wake(host.now() + LOOKUP_MS, () => {
      find().then(lookAgain, (error: unknown) => {
        if (target === undefined) warn(error)
        lookAgain()
      })
    })
  }
  const warn = (error: unknown) =>
    host.log.warn('Metrics are not sent, as their receiver is not found', { address, error: messageOf(error) })

  await find().catch((error: unknown) => {
    if (!patient) throw new Error(`telemetry: cannot find ${address}: ${messageOf(error)}`, { cause: error })
    warn(error)
  })
  if (isIP(to.host) === 0) lookAgain()
  const stop = gather(registry, host, form, (lines) => {
    if (target !== undefined) port?.send(Buffer.from(lines), target)
  })
  return () => {
    stopped = true
    cancelLookup()
    stop()
    void port?.close()
  }
}

/** To a socket on this machine. Whoever takes them may come and go. @throws Error when the path is too long for a socket */
export function sendToSocket(registry: Registry, host: Host, path: string, form: Form): () => void {
  const library = systemLibrary()
  if (library === undefined) {
    host.log.warn('Metrics are not sent: only Node.js 26 on Linux reaches such a socket', { path })
    return () => {}
  }
  unixAddress(path)
  const socket = openDatagrams(library)
  let taken = true
  const stop = gather(registry, host, form, (lines) => {
    const before = taken
    taken = socket.send(path, Buffer.from(lines))
    if (before && !taken) host.log.warn('Metrics are lost, as nobody takes them', { path })
  })
  return () => {
    stop()
    socket.close()
  }
}

const UNSENT_BYTES_MAX = 1 << 20
const UNSENT: Limit = {
  name: 'statsite_backlog',
  message: 'dropped metrics: statsite does not read them; check telemetry.statsite_address',
}
/** How long statsite has to take the last lines and close. */
const CLOSE_MS = 1_000

/** statsite takes the same lines over TCP. What cannot be sent is lost, as with datagrams; the peer is sought again. */
export function sendStream(registry: Registry, host: Host, address: string): () => void {
  const to = addressOf(address)
  let conn: Awaited<ReturnType<Host['dial']>> | undefined
  const reportLimit = limitReporter(host)
  let dialling = false
  let overflowed = false
  let notBefore = host.now()
  let stopped = false
  const connect = () => {
    if (dialling || stopped || host.now() < notBefore) return
    dialling = true
    host.dial(to).then(
      (opened) => {
        dialling = false
        if (stopped) return opened.destroy()
        conn = opened
        opened.open({
          data() {},
          end: () => opened.destroy(),
          close() {
            conn = undefined
          },
        })
      },
      (error: unknown) => {
        dialling = false
        notBefore = host.now() + REDIAL_MS
        host.log.error('Error connecting to statsite', { address, error: messageOf(error) })
      },
    )
  }
  const stop = gather(registry, host, statsdForm, (lines) => {
    if (conn === undefined) connect()
    else if (conn.unsent <= UNSENT_BYTES_MAX) conn.write(Buffer.from(lines))
    else if (!overflowed) {
      // Reporting adds a metric, which must not re-enter this flush.
      overflowed = true
      host.soon(() => {
        reportLimit(UNSENT, { address })
        overflowed = false
      })
    }
  })
  return () => {
    stop()
    stopped = true
    conn?.end()
    conn?.deadline(host.now() + CLOSE_MS)
  }
}

/** @throws for what is no "host:port" */
function addressOf(text: string): Address {
  const at = text.lastIndexOf(':')
  const port = Number(text.slice(at + 1))
  if (at < 0 || !(port > 0 && port < 65536)) throw new Error(`telemetry: not an address with a port: ${text}`)
  return { host: text.slice(0, at).replaceAll(/[[\]]/g, '') || '127.0.0.1', port }
}
