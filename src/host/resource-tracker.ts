/**
 * Wraps a host to record the resources that an agent holds, for the test harness's leak checks
 * (docs/internals/testing.md). It adds a small cost per timer and request, so it is enabled only by tests.
 */
import type { Interval } from '../base/metrics/metrics.ts'
import type { Host, HttpHandler, Listener } from './host.ts'

export interface Resources {
  /** The TCP ports that the agent has listened on. */
  ports: number[]
  /** Timers that have neither fired nor been cancelled, each with its callback's source text. */
  timers: { id: number; dueInMs: number; callback: string }[]
  /** Reads whose client has disconnected while the handler still runs. Writes are excluded: they finish regardless. */
  abandonedReads: { id: number; url: string }[]
  /** Blocking queries, including the agent's own. */
  blockingQueries: number
  /** Streams that a server serves to client agents. */
  subscriptions: number
}

export interface ResourceTracker {
  host: Host
  /**
   * @param metrics any aggregation interval of the agent's metrics; which one does not matter, because gauges are read
   *   at call time
   */
  report(metrics: Interval | undefined): Resources
}

const CALLBACK_CHARS_MAX = 120

export function trackResources(host: Host): ResourceTracker {
  const ports: number[] = []
  const timers = new Map<number, { at: number; run: () => void }>()
  const abandoned = new Map<number, string>()
  let lastId = 0

  function recordPort(listener: Listener): Listener {
    ports.push(listener.address.port)
    return listener
  }

  function trackReads(handle: HttpHandler): HttpHandler {
    return (request) => {
      const response = handle(request)
      if (request.method !== 'GET' || !(response instanceof Promise)) return response
      const id = ++lastId
      let running = true
      const finish = () => {
        running = false
        abandoned.delete(id)
      }
      request.onAbort(() => void (running && abandoned.set(id, request.url)))
      response.then(finish, finish)
      return response
    }
  }

  return {
    host: {
      ...host,
      wake(at, run) {
        const id = ++lastId
        timers.set(id, { at, run })
        const cancel = host.wake(at, () => {
          timers.delete(id)
          run()
        })
        return () => {
          timers.delete(id)
          cancel()
        }
      },
      http: (bind, bodyBytesMax, handle, limits) =>
        host.http(bind, bodyBytesMax, trackReads(handle), limits).then(recordPort),
      messages: (...args) => host.messages(...args).then(recordPort),
      listen: (...args) => host.listen(...args).then(recordPort),
    },
    report(metrics) {
      const gauge = (name: string) => metrics?.gauges.find(({ series }) => series.name.endsWith(name))?.series.read()
      return {
        ports,
        timers: [...timers].map(([id, { at, run }]) => ({
          id,
          dueInMs: at - host.now(),
          callback: String(run).replace(/\s+/g, ' ').slice(0, CALLBACK_CHARS_MAX),
        })),
        abandonedReads: [...abandoned].map(([id, url]) => ({ id, url: host.log.secrets.redact(url) })),
        blockingQueries: gauge('rpc.queries_blocking') ?? 0,
        subscriptions: gauge('grpc.server.streams') ?? 0,
      }
    },
  }
}
