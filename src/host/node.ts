/** The real `Host`: Node's clock, timers, sockets and files. Contains no Consul logic. */

import { randomBytes } from 'node:crypto'
import { hostname, uptime } from 'node:os'
import type { Log } from '../base/logging/log.ts'
import { messageOf } from '../base/message-of.ts'
import { NO_METRICS } from '../base/metrics/metrics.ts'
import type { Random } from '../base/random.ts'
import { threadClock } from './clock.ts'
import type { Host } from './host.ts'
import type { EarlyListeners } from './http-server/early-listeners.ts'
import { listenHttp } from './http-server/http.ts'
import { interfaces } from './net/interfaces.ts'
import { hasLibc } from './net/libc.ts'
import { listenMessages } from './net/net.ts'
import { dialStream, listenStream } from './net/stream.ts'
import { listenUdp } from './net/udp.ts'
import { idleCpuMs, spareMemoryBytes, usableCores } from './process/capacity.ts'
import { lazyModule } from './process/descriptors.ts'
import { machineId } from './process/machine-id.ts'
import { processMemory } from './process/memory.ts'
import { measureProcess } from './process/process-stats.ts'
import { openProfiler } from './process/profiler.ts'
import { watchStalls } from './process/stalls.ts'
import { NODE_LOOP, threadScheduler } from './scheduler.ts'
import { busyMeter } from './workers/thread.ts'

const systemRandom: Random = {
  float: () => Math.random(),
  int: (bound) => Math.floor(Math.random() * bound),
  bytes: (length) => randomBytes(length),
}

/** The exit code of a program that cannot be started. */
const NOT_STARTED = 255

const loadExchange = lazyModule(() => import('./net/exchange.ts'))
const loadLookup = lazyModule(() => import('./net/lookup.ts'))
const loadResolver = lazyModule(() => import('./net/resolver.ts'))
const loadOutboundRequest = lazyModule(() => import('./http-client/outbound-request.ts'))
const loadRelay = lazyModule(() => import('./http-client/relay.ts'))
const loadProbes = lazyModule(() => import('./probes/probes.ts'))
const loadPrograms = lazyModule(() => import('./process/programs.ts'))

/**
 * @param log the logger for everything that runs on this host
 * @param early HTTP listeners that are open already
 */
export function nodeHost(log: Log, early?: EarlyListeners): Host {
  return {
    now: threadClock.now,
    date: () => Date.now(),
    wallSteps: threadClock.wallSteps,
    random: systemRandom,
    wake: threadClock.wake,
    soon: NODE_LOOP.soon,
    scheduler: threadScheduler,
    http: (bind, bodyBytesMax, handle, limits) => listenHttp(bind, bodyBytesMax, handle, limits, early),
    udp: listenUdp,
    messages: (bind, handle, limits) => listenMessages(bind, handle, undefined, limits),
    listen: listenStream,
    dial: dialStream,
    // Loaded lazily: only recursors need it.
    exchange: async (...args) => (await loadExchange()).exchangeMessage(...args),
    // Loaded lazily: only joining by host name needs it.
    lookup: async (name) => {
      const [{ lookUp }, { resolveName }] = await Promise.all([loadLookup(), loadResolver()])
      return lookUp(name, resolveName)
    },
    lookupSrv: async (name, signal) => (await loadResolver()).resolveSrv(name, signal),
    // Loaded lazily: only auth methods and Vault need it.
    fetch: async (request) => (await loadOutboundRequest()).sendRequest(request),
    // Loaded lazily: only the web UI's metrics proxy needs it.
    relay: async (request) => (await loadRelay()).relayRequest(request),
    // Loaded lazily, so that dev mode never loads the storage engine.
    disk: async (path, encryption) => {
      if (path === '') return (await import('./disk/memory.ts')).memoryDisk()
      return (await import('./disk/disk.ts')).openDisk(path, log, encryption)
    },
    // Loaded lazily: only the audit log needs it.
    eventFile: async (options) => (await import('./disk/event-file.ts')).openEventFile(options, log),
    // Loaded lazily: only agents that run checks need the probe clients.
    probe: (probe, signal) =>
      loadProbes().then(
        ({ runProbe }) => runProbe(probe, signal),
        (error: unknown) => ({ status: 'critical', output: messageOf(error) }),
      ),
    run: (program, print, signal) =>
      loadPrograms().then(
        ({ runProgram }) => runProgram(program, print, signal),
        () => NOT_STARTED,
      ),
    capture: async (request) => (await import('./process/capture.ts')).captureOutput(request),
    profiler: openProfiler(),
    measureProcess,
    memory: processMemory,
    watchStalls,
    ...(hasLibc() && { threads: { usableCores, spareMemoryBytes, idleCpuMs } }),
    busyMeter,
    hostname,
    uptimeMs: () => uptime() * 1000,
    machineId,
    interfaces,
    log,
    metrics: NO_METRICS,
  }
}
