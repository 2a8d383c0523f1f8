/**
 * Assembles a read worker: serves the connections that the main thread hands over, and its DNS sockets, with the
 * agent's usual handlers. Requests that need more than the replicated state are relayed to the main thread.
 */

import { CACHES } from '../../../base/cache/cache-budget.ts'
import { containment } from '../../../base/containment.ts'
import { limitReporter } from '../../../base/limits/limits.ts'
import { TRANSFER_LIMITS } from '../../../base/limits/transfer-budget.ts'
import { makeLog } from '../../../base/logging/log.ts'
import { splitDelta, workerMetrics } from '../../../base/metrics/worker-metrics.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { HttpHandler, UdpPort } from '../../../host/host.ts'
import { openConnections } from '../../../host/http-server/connections.ts'
import { nodeHost } from '../../../host/node.ts'
import { timeActivities } from '../../../host/process/stalls.ts'
import type { FailureHandler, TlsServer } from '../../../host/tls/options.ts'
import { Channel, cloneable } from '../../../host/workers/channel.ts'
import { relayingHandler } from '../../../host/workers/http-relay.ts'
import { openSharedUdp } from '../../../host/workers/shared-udp.ts'
import { adoptSocket } from '../../../host/workers/sockets.ts'
import { busyMeter } from '../../../host/workers/thread.ts'
import { type DnsOptions, makeDns } from '../../../serve/dns.ts'
import { onceEach } from '../../../serve/dns-log.ts'
import { bodyBytesMax, makeWorkerHttpHandler } from '../../../serve/http/index.ts'
import { DenialRecorder } from '../../acl/denials/recorder.ts'
import { UseRecorder } from '../../dispatch/use/recorder.ts'
import { dnsOptionsOf, httpOptionsOf, selectionOf, udpReceiver } from '../../network/listener-options.ts'
import { PendingQueries } from '../../network/pending-queries.ts'
import { makeHandshakeLog } from '../../network/tls/handshake-log.ts'
import type { HandedOver, MainApi, Report, WorkerApi, WorkerData } from './protocol.ts'
import { closeAfter, isLocalRead, isMovable, ReadMeter } from './requests.ts'
import { SharedStatus } from './shared-status.ts'
import { workerBackend } from './worker-backend.ts'
import { WorkerCallers } from './worker-callers.ts'

/**
 * With this many log records on their way to the main thread, a worker relays its requests, and so slows down to the
 * pace of the log. DNS has no backpressure, so beyond twice as many records are dropped.
 */
const LOG_BACKLOG_MAX = 2048
/**
 * A retired worker looks for idle connections each time that it has had no request for this long. It closes one at the
 * second look, so that a client that has just got the response to a blocking query can send its next request. Most
 * clients close idle connections sooner, and some fail a request on one that the server has closed.
 */
const IDLE_CLOSE_MS: Millis = 300_000

export async function runWorker(data: WorkerData): Promise<void> {
  const { config } = data
  const { makeTlsServer } = config.ports.https < 0 ? {} : await import('../../../host/tls/server.ts')
  let logBacklog = 0
  const logged = () => void logBacklog--
  const log = makeLog(
    '',
    (record) => {
      if (logBacklog >= 2 * LOG_BACKLOG_MAX) return
      logBacklog += 1
      channel.call('log', record).then(logged, logged)
    },
    () => status.logLevel,
  )
  const metrics = workerMetrics()
  const callers = new WorkerCallers((usage) => channel.notify('callers', usage))
  const baseHost = nodeHost(log)
  const denials = config.acl.enabled ? new DenialRecorder(baseHost) : undefined
  const uses = new UseRecorder(baseHost, config.datacenter, callers)
  uses.onCrowded = () => baseHost.soon(flushCallers)
  const host = { ...baseHost, metrics, callers, denials, uses }
  timeActivities()
  const status = new SharedStatus(host.now, data.status)
  const meter = new ReadMeter(host.now)
  const takeBusyMs = busyMeter()
  const reportLimit = limitReporter(host)
  const udpPorts: UdpPort[] = []
  const pending = new PendingQueries(udpPorts)
  const opened = Promise.withResolvers<void>()
  let toShed = 0
  let isCutOff = false
  /** Undefined unless retired: the time of the last request, or of the last look for idle connections. */
  let retiredQuietSince: Instant | undefined

  const channel: Channel<WorkerApi, MainApi> = new Channel<WorkerApi, MainApi>(data.port, {
    async open(sockets) {
      await Promise.all([state.loaded, opened.promise])
      for (const socket of sockets) udpPorts.push(await openSharedUdp(socket, receiveUdp))
    },
    serve: serveConnection,
    report() {
      if (retiredQuietSince !== undefined && host.now() - retiredQuietSince > IDLE_CLOSE_MS) {
        retiredQuietSince = host.now()
        for (const each of [http, https]) each?.closeIdle()
      }
      return report()
    },
    openWatches() {
      uses.noteWatches(callers.watches)
      flushCallers()
      return callers.openWatches()
    },
    shed(connections) {
      toShed = connections
    },
    setRetired(retired) {
      retiredQuietSince = retired ? host.now() : undefined
      pauseOrResumeDns()
    },
    setCutOff(cutOff) {
      isCutOff = cutOff
      pauseOrResumeDns()
    },
    async prepare() {
      const obstacles = await Promise.all([http.prepare(), https?.prepare(), pending.prepare()])
      return obstacles.find(Boolean)
    },
    cancel() {
      for (const each of [http, https, pending]) each?.cancel()
    },
    drain: async () => (await Promise.all([http.drain(), https?.drain() ?? []])).flat(),
    async stop() {
      state.stop()
      await Promise.all([http, https, ...udpPorts].map((each) => each?.close()))
      return report()
    },
  })
  CACHES.resize(data.cacheBudgetBytes)
  Object.assign(TRANSFER_LIMITS, data.transferLimits)
  const state = workerBackend({ data, host, status, channel })
  const { backend, catchUp } = state

  const dnsOptions: DnsOptions = {
    ...dnsOptionsOf(config, backend),
    forward: (message, network) => channel.call('recurse', { message: cloneable(message), network }),
    reportLimit,
    reportDenial: onceEach((denial) => channel.notify('dnsDenial', denial)),
  }
  state.onReload((reloaded) => Object.assign(dnsOptions, dnsOptionsOf({ ...config, ...reloaded }, backend)))
  const receiveUdp = udpReceiver(makeDns(backend, dnsOptions), pending, () => {
    meter.query()
    // Settings and the DNS token are read before the state is.
    catchUp()
  })

  const httpOptions = httpOptionsOf(config)
  state.onReload(({ dns }) => {
    httpOptions.selection = selectionOf({ dns, locality: config.locality })
  })
  const serve = makeWorkerHttpHandler(backend, httpOptions)
  const relay = relayingHandler(channel)
  const handle: HttpHandler = (request) => {
    const isLocal =
      !isCutOff && isLocalRead(request, status, config.datacenter) && catchUp() && logBacklog < LOG_BACKLOG_MAX
    const response = isLocal ? meter.http(serve, request) : relay(request)
    if (retiredQuietSince !== undefined) {
      retiredQuietSince = host.now()
      return closeAfter(request, response)
    }
    if (toShed === 0 || !isLocal || !isMovable(request)) return response
    toShed -= 1
    return closeAfter(request, response)
  }

  const handshakeLog = makeHandshakeLog(host)
  let tlsServer: TlsServer | undefined
  const contain = containment(host, host.log)
  const limits = { ...config.http.timeouts, headBytesMax: config.http.maxHeaderBytes, reportLimit, contain }
  const secure = { server: () => tlsServer!, handshakeMs: config.tls.httpsHandshakeMs }
  const http = await openConnections(bodyBytesMax(httpOptions), handle, limits)
  const https = makeTlsServer && (await openConnections(bodyBytesMax(httpOptions), handle, { ...limits, secure }))
  opened.resolve()

  /** The sockets stay open for the answers that are still being prepared. */
  function pauseOrResumeDns(): void {
    for (const port of udpPorts) isCutOff || retiredQuietSince !== undefined ? port.pause?.() : port.resume?.()
  }

  function flushCallers(): void {
    callers.flush()
    if (uses.pending.size > 0) channel.notify('uses', uses.pending.take())
    const rows = denials?.record.take() ?? []
    if (rows.length > 0) channel.notify('denials', rows)
  }

  function report(): Report {
    // In separate messages, so that the main thread can yield between them.
    for (const part of splitDelta(metrics.take())) channel.notify('metrics', part)
    flushCallers()
    return { ...meter.take(), busyMs: takeBusyMs() }
  }

  function serveConnection(connection: HandedOver): void {
    const { id, tls } = connection
    if (tls !== undefined) {
      const failed: FailureHandler = (error, peer) => handshakeLog('HTTPS', 'from', peer, error)
      tlsServer = makeTlsServer!(tls.options, { ...tls.server, failed })
    }
    const socket = adoptSocket(connection, data.adopted)
    socket.once('close', () => channel.notify('connectionClosed', id))
    if (connection.secure) meter.handshake()
    ;(connection.secure ? https! : http).serve(socket)
  }
}
