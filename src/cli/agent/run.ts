/**
 * Runs `consul agent` once its configuration is loaded: starts the agent on the Node host, prints the banner and log,
 * and shuts down on signals. The agent itself is in src/agent; the process lifecycle is in lifecycle.ts.
 */

import { join } from 'node:path'
import type { LoadedConfig } from '../../agent/config/build.ts'
import { debugConfig } from '../../agent/config/debug/debug-config.ts'
import { asyncLoader } from '../../agent/config/input/async-disk.ts'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { CONSUL_API_VERSION } from '../../agent/config/version.ts'
import type { CarryOver } from '../../base/carry-over.ts'
import { type Log, makeLog } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Interval } from '../../base/metrics/metrics.ts'
import { setTimeout } from '../../base/time/timers.ts'
import { makeWallClock } from '../../base/time/wall-clock.ts'
import type { EventFileOptions, Host } from '../../host/host.ts'
import type { EarlyListeners } from '../../host/http-server/early-listeners.ts'
import { closeUntakenSockets } from '../../host/net/kept-sockets.ts'
import { nodeHost } from '../../host/node.ts'
import { skipThreadPoolAtExit } from '../../host/process/exit.ts'
import { onSignals } from '../../host/process/platform/signals.ts'
import { releaseSignals, SIGNALS, type Signal } from '../agent-signals.ts'
import type { Io } from '../command.ts'
import { causesLeave, type RunningAgent, runLifecycle } from './lifecycle.ts'
import { loadAgentConfig } from './load-config.ts'
import { type Backlogs, LogOutputs } from './log-outputs.ts'
import { type AgentOutput, type BannerInfo, makeAgentOutput, uiUrlOf } from './output.ts'
import { isOutput } from './output-paths.ts'
import { withPidFile } from './pid-file.ts'
import { handedOverSignal, ProcessRestarter } from './restarter.ts'
import { printHint, startRemedy } from './start-remedies.ts'
import { makeWatchManager } from './watch-manager.ts'

/** What commands/agent.ts has prepared. */
export interface AgentStart {
  /** The arguments of `consul agent`. */
  argv: string[]
  loaded: LoadedConfig
  carryOver: CarryOver
  early: EarlyListeners
}

/** @returns the exit code */
export async function runAgent(io: Io, { argv, loaded, carryOver, early }: AgentStart): Promise<number> {
  let latestMetrics: (() => Interval) | undefined
  let baseHost = nodeHost(
    makeLog(
      'agent',
      (record) => output.sink(record),
      () => applied.logLevel,
    ),
    early,
  )
  if (io.env.PROCONSUL_RESOURCES_FD) {
    const { reportResources } = await import('./resource-reports.ts')
    baseHost = reportResources(baseHost, Number(io.env.PROCONSUL_RESOURCES_FD), () => latestMetrics?.())
    // Unset the variable, so that an agent among the child processes does not report too.
    delete process.env.PROCONSUL_RESOURCES_FD
  }
  let countDrop = () => {}
  const host = {
    ...baseHost,
    eventFile: async (options: EventFileOptions) => (await outputs.eventFile(options)) ?? baseHost.eventFile!(options),
    onLogDrop(count: () => void) {
      countDrop = count
    },
    ...(io.env.NOTIFY_SOCKET && { ready: () => void notifyReady(io.env.NOTIFY_SOCKET, baseHost.log) }),
  }
  const starting = new AbortController()
  const { config, warnings } = loaded
  let applied = config
  const watches = makeWatchManager(config, io.env, host.log, carryOver)
  const restarter = new ProcessRestarter(config, argv, watches)
  const isRestarting = () => restarter.isRestarting
  const output = makeAgentOutput({
    tee: (line, level) => outputs.write(line, level),
    json: config.logJson,
    clock: wallClock,
    print(line) {
      try {
        io.out(line)
      } catch {
        // A full disk or broken stdout must not stop the agent.
      }
    },
  })
  // They are saved last, after the agent has stopped.
  const backlogs = carryOver.keep<Backlogs>(BACKLOGS, () => ({}))
  const outputs = new LogOutputs({ io, log: host.log, clock: wallClock, dropped: () => countDrop(), backlogs })
  try {
    await outputs.open(config)
  } catch (error) {
    io.err(`==> ${messageOf(error)}`)
    return 1
  }
  for (const warning of warnings) host.log.warn(warning)
  onSignals(['SIGUSR1'], () => void showMetrics(io, latestMetrics))
  onSignals(['SIGHUP'], () => outputs.reopen())
  if (process.pid === 1) (await import('../../host/process/reap.ts')).reapIfPid1()
  let remedy: string | undefined
  const leaveOn = () => ({ SIGINT: !applied.skipLeaveOnInterrupt, SIGTERM: applied.leaveOnTerminate })
  return runLifecycle({
    log: host.log,
    leaveOn,
    isResumed: carryOver.isRestart,
    async start() {
      let bannerShown = false
      const identified = (nodeId: string, gossipEncrypted: boolean) => {
        showBanner(output, config, { nodeId, gossipEncrypted }, debugConfig(config, nodeId))
        bannerShown = true
      }
      const loadAsync = asyncLoader(host, config.dataDir)
      const inspect = (given?: Record<string, unknown>) => loadAsync((disk) => loadAgentConfig(io, argv, given, disk))
      const reread = async (given?: Record<string, unknown>) => {
        outputs.reopen()
        const fresh = await inspect(given)
        loaded = fresh
        await watches.compile(fresh.config).catch((error: unknown) => {
          throw new Error(`Failed reloading watches: ${messageOf(error)}`)
        })
        for (const warning of fresh.warnings) host.log.warn(warning)
        return fresh.config
      }
      const reloaded = (fresh: RuntimeConfig) => {
        applied = fresh
        watches.reload(fresh)
      }
      try {
        const { startAgentOn } = await import('../../agent/agent.ts')
        await watches.compile(config)
        const start = async (): Promise<RunningAgent> => {
          const measuring = (read: () => Interval) => {
            latestMetrics = read
          }
          const agent = await startAgentOn(config, host, {
            identified,
            measuring,
            reread,
            inspect,
            reloaded,
            carryOver,
            restarter,
            signal: starting.signal,
          })
          closeUntakenSockets()
          watches.start(agent.http)
          const stopAutoReload = config.autoReload ? await startAutoReload(agent, config, () => loaded, host) : () => {}
          return {
            ended: agent.ended,
            leave: () => agent.leave(),
            reload: () => agent.reload(),
            stop(options) {
              stopAutoReload()
              watches.stop()
              return agent.stop(options)
            },
          }
        }
        return await withPidFile(config.pidFile, host, start, isRestarting)
      } catch (error) {
        early.close()
        // The log is buffered until the banner is printed, so print the error directly.
        if (!bannerShown) io.err(`==> ${messageOf(error)}`)
        remedy = startRemedy(error, config.ports)
        throw error
      }
    },
    isRestarting,
    cancelStart: () => starting.abort(),
    onRunning() {
      host.log.info('Consul agent running!')
      setTimeout(() => process.getBuiltinModule('node:module').flushCompileCache(), CACHE_FLUSH_MS).unref()
    },
    onSignal(handler) {
      const receive = (signal: Signal | undefined) => {
        if (signal === undefined) return
        if (signal === 'SIGHUP' || !restarter.onStopSignal(signal, causesLeave({ leaveOn }, signal))) handler(signal)
      }
      onSignals(SIGNALS, receive)
      for (const signal of [handedOverSignal(carryOver), ...releaseSignals()]) receive(signal)
    },
    after: (ms, callback) => host.wake(host.now() + ms, callback),
  }).finally(async () => {
    // Last, where the log does not hide it.
    printHint(io, remedy)
    if (isRestarting()) await outputs.prepareRestart()
    await restarter.exec(() => ({ [BACKLOGS]: outputs.take() }))
    await outputs.finish()
    // A write counts as pending until its callback has returned.
    await new Promise((resolve) => setImmediate(resolve))
    skipThreadPoolAtExit()
  })
}

/**
 * Implements `auto_reload_config`.
 * @returns a function that stops watching
 */
async function startAutoReload(
  agent: Pick<RunningAgent, 'reload'>,
  config: RuntimeConfig,
  latest: () => LoadedConfig,
  host: Pick<Host, 'now' | 'wake' | 'log'>,
): Promise<() => void> {
  const { reloadOnChange } = await import('./reload-on-change.ts')
  return reloadOnChange({
    paths: () => latest().paths,
    isWatched: (folder, name, target) => latest().reads(folder, target) && !isOutput(config, join(folder, name)),
    after: (ms, run) => host.wake(host.now() + ms, run),
    changed() {
      host.log.info('configuration files changed, reloading')
      agent.reload().catch((error: unknown) => {
        host.log.error('automatic reload failed; the previous configuration stays in effect', {
          error: messageOf(error),
        })
      })
    },
  })
}

/** Delay before the compile cache is flushed. Node writes it only on a normal exit, and an agent may be killed. */
const CACHE_FLUSH_MS = 10_000

const wallClock = makeWallClock()

/** The name under which a restart hands over the queued log lines. */
const BACKLOGS = 'log-backlogs'

function showBanner(
  output: AgentOutput,
  config: RuntimeConfig,
  { nodeId, gossipEncrypted }: Pick<BannerInfo, 'nodeId' | 'gossipEncrypted'>,
  debugConfig: Record<string, unknown>,
): void {
  output.banner({
    version: CONSUL_API_VERSION,
    buildDate: String(debugConfig.BuildDate),
    nodeId,
    nodeName: config.nodeName,
    datacenter: config.datacenter,
    segment: config.server ? '<all>' : '',
    server: config.server,
    bootstrap: config.bootstrap,
    clientAddrs: config.clientAddrs,
    clusterAddr: config.advertiseAddr,
    ports: config.ports,
    uiUrl: uiUrlOf(config),
    gossipEncrypted,
    autoEncrypt: debugConfig.AutoEncryptTLS === true || debugConfig.AutoEncryptAllowTLS === true,
    acl: {
      enabled: debugConfig.ACLsEnabled === true,
      defaultPolicy: (debugConfig.ACLResolverSettings as { ACLDefaultPolicy: string }).ACLDefaultPolicy,
    },
    reporting: (debugConfig.Reporting as { License: { Enabled: boolean } }).License.Enabled,
    tls: debugConfig.TLS as BannerInfo['tls'],
  })
}

/** Sends the systemd readiness notification. The module is loaded only if NOTIFY_SOCKET is set. */
async function notifyReady(socket: string | undefined, log: Log): Promise<void> {
  const ready = await import('../../host/process/ready.ts')
  ready.notifyReady(socket, (error) => log.debug('systemd notify failed', { error }))
}

async function showMetrics(io: Io, latestMetrics: (() => Interval) | undefined): Promise<void> {
  if (latestMetrics === undefined) return
  const { metricsText } = await import('./metrics-text.ts')
  io.err(metricsText(latestMetrics()))
}
