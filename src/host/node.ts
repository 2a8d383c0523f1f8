/**
 * The real world as a `Host`: Node's clock, timers, sockets and files. It decides nothing about Consul.
 */

import { randomBytes } from 'node:crypto'
import { hostname } from 'node:os'
import type { Log } from '../base/log.ts'
import { messageOf } from '../base/message-of.ts'
import { NO_METRICS } from '../base/metrics.ts'
import type { Random } from '../base/random.ts'
import type { Host } from './host.ts'
import { listenHttp } from './http-server/http.ts'
import { interfaces } from './net/interfaces.ts'
import { listenMessages, listenUdp } from './net/net.ts'
import { dialStream, listenStream } from './net/stream.ts'
import { lazyModule } from './process/descriptors.ts'
import { machineId } from './process/machine-id.ts'
import { processMemory } from './process/memory.ts'
import { openProfiler } from './process/profiler.ts'

const systemRandom: Random = {
  float: () => Math.random(),
  int: (bound) => Math.floor(Math.random() * bound),
  bytes: (length) => randomBytes(length),
}

/** Node's timers hold 31 bits of milliseconds; a longer wait wakes early and is armed again by its owner. */
const TIMER_MS_MAX = 2 ** 31 - 1

/** The exit code of a program that cannot be started. */
const NOT_STARTED = 255

const loadExchange = lazyModule(() => import('./net/exchange.ts'))
const loadLookup = lazyModule(() => import('./net/lookup.ts'))
const loadErrand = lazyModule(() => import('./http-client/errand.ts'))
const loadRelay = lazyModule(() => import('./http-client/relay.ts'))
const loadProbes = lazyModule(() => import('./probes/probes.ts'))
const loadPrograms = lazyModule(() => import('./process/programs.ts'))

/** @param log where everything that runs on this host logs to */
export function nodeHost(log: Log): Host {
  return {
    now: () => performance.now(),
    date: () => Date.now(),
    random: systemRandom,
    wake(at, run) {
      const timer = setTimeout(run, Math.min(TIMER_MS_MAX, Math.max(0, Math.ceil(at - performance.now()))))
      return () => clearTimeout(timer)
    },
    soon: (run) => void setImmediate(run),
    http: listenHttp,
    udp: listenUdp,
    messages: (bind, handle, limits) => listenMessages(bind, handle, undefined, limits),
    listen: listenStream,
    dial: dialStream,
    // Only agents with recursors ask for it.
    exchange: async (...asked) => (await loadExchange()).exchangeMessage(...asked),
    // Only joining by name asks for it.
    lookup: async (name) => {
      const [{ lookUp }, { lookup }] = await Promise.all([loadLookup(), import('node:dns/promises')])
      return lookUp(name, async (asked) =>
        (await lookup(asked, { all: true, order: 'verbatim' })).map(({ address }) => address),
      )
    },
    // Only auth methods ask for it.
    ask: async (errand) => (await loadErrand()).runErrand(errand),
    // Only agents that show metrics in the web UI ask for it.
    relay: async (wish) => (await loadRelay()).passOn(wish),
    // The disk brings the embedded engine with it: dev mode never pays for loading that.
    disk: async (path, encryption) => {
      if (path === '') return (await import('./disk/memory.ts')).memoryDisk()
      return (await import('./disk/disk.ts')).openDisk(path, log, encryption)
    },
    // Only agents with an audit log ask for it.
    eventFile: async (options) => (await import('./disk/event-file.ts')).openEventFile(options),
    // Only agents that have checks to try pay for loading the clients.
    probe: (probe, gone) =>
      loadProbes().then(
        ({ tryProbe }) => tryProbe(probe, gone),
        (error: unknown) => ({ status: 'critical', output: messageOf(error) }),
      ),
    run: (program, print, gone) =>
      loadPrograms().then(
        ({ runProgram }) => runProgram(program, print, gone),
        () => NOT_STARTED,
      ),
    profiler: openProfiler(),
    memory: processMemory,
    hostname,
    machineId,
    interfaces,
    log,
    metrics: NO_METRICS,
  }
}
